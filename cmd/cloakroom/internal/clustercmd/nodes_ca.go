package clustercmd

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func nodesCACommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var p256 bool
	c := &cobra.Command{
		Use:   "ca",
		Short: "Print the cluster's own CA certificates",
		Long: `Ca prints the certificates with which services verify the API of every node that has
'api.tls: internal'. They hold no secret. Like every operator command, ca verifies the
node that sends them by its fingerprint.

  cloakroom nodes ca > ca.pem
  curl --cacert ca.pem https://n1.example.org:8200/readyz

Services must call the API at localhost or at an address in the node's configuration
(api.advertise). The first certificate has an Ed25519 key. The second has a P-256 key,
for Java 11, iOS and browsers. --p256 prints only the second, for tools that import one
certificate.`,
		Args: cobra.NoArgs,
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			text, err := server.CA(ctx)
			if err != nil {
				return err
			}
			return printCA(env, text, p256)
		}),
	}
	c.Flags().BoolVar(&p256, "p256", false, "print only the P-256 certificate, for callers that do not support Ed25519")
	return env.JSONFlag(c)
}

// printCA prints the CA certificates in the PEM text, and describes each on standard error.
// With p256 it skips the first, which has the Ed25519 key.
func printCA(env *cli.Env, text []byte, p256 bool) error {
	var roots []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		root, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return errCA
		}
		roots = append(roots, root)
	}
	switch {
	case len(roots) == 0:
		return errCA
	case p256 && len(roots) == 1:
		return errors.New("this node has no P-256 authority yet: ask one that is unsealed")
	case p256:
		roots = roots[1:]
	}
	text = nil // drop anything in the answer that is not a certificate
	for _, root := range roots {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Raw})...)
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]any{"certificate": string(text), "fingerprint": client.Fingerprint(roots[0]), "expires": roots[0].NotAfter.UTC()})
	}
	for _, root := range roots {
		fmt.Fprintf(env.Err, "%s, fingerprint %s, valid until %s\n", cli.Printable(root.Subject.CommonName), client.Fingerprint(root), root.NotAfter.Format(time.DateOnly))
	}
	_, err := env.Out.Write(text)
	return err
}

var errCA = errors.New("read CA certificate: the answer is not a certificate: is this a Cloakroom node?")
