package main

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

func (a *app) nodesCA() *cobra.Command {
	c := &cobra.Command{
		Use:   "ca",
		Short: "Print the certificate of the cluster's own authority",
		Long: `Ca prints the certificate with which services verify the API of every node that
has 'api.tls: internal'. It holds no secret. The node that sends it is recognised
by its fingerprint, as with every operator command.

  cloakroom nodes ca > ca.pem
  curl --cacert ca.pem https://n1.example.org:8200/readyz

The address must be one that a node is configured with (api.advertise). The key is
Ed25519. Servers and command-line tools can verify it, but browsers cannot. For
browsers, give the API a certificate from another authority.`,
		Args: cobra.NoArgs,
		RunE: a.asking(func(ctx context.Context, server *client.Client) error {
			text, err := server.CA(ctx)
			if err != nil {
				return err
			}
			return a.printCA(text)
		}),
	}
	return a.jsonFlag(c)
}

// printCA prints a certificate, and for whoever looks at it what it is.
func (a *app) printCA(text []byte) error {
	block, _ := pem.Decode(text)
	if block == nil {
		return errCA
	}
	root, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return errCA
	}
	text = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Raw}) // and nothing around it
	if a.json {
		return printJSON(a.out, map[string]any{"certificate": string(text), "fingerprint": client.Fingerprint(root), "expires": root.NotAfter.UTC()})
	}
	fmt.Fprintf(a.err, "%s, fingerprint %s, valid until %s\n", printable(root.Subject.CommonName), client.Fingerprint(root), root.NotAfter.Format(time.DateOnly))
	_, err = a.out.Write(text)
	return err
}

var errCA = errors.New("read CA certificate: the answer is not a certificate: is this a Cloakroom node?")
