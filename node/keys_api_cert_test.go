package node_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/cluster/cert"
	"cloakroom/node"
)

func TestTheAPIServesCallersWithoutEd25519OrTLS13(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{disk: "continuous"})
	text, err := s.nodes["n1"].node.Membership().Authority()
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatal("no authorities:", err)
	}
	cluster := s.nodes["n1"].node.DirectoryView().ClusterID
	verify := func(n *node.Node) {
		t.Helper()
		for scheme, want := range map[tls.SignatureScheme]x509.SignatureAlgorithm{tls.Ed25519: x509.PureEd25519, tls.PSSWithSHA256: x509.ECDSAWithSHA256} {
			got, err := n.Membership().APITLS().GetCertificate(&tls.ClientHelloInfo{SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, scheme}})
			if err != nil || got.Leaf.SignatureAlgorithm != want {
				t.Fatalf("%s: no certificate signed with %v: %v", n.Stage(), want, err)
			}
			for _, host := range []string{"localhost", "127.0.0.1", "::1"} {
				if _, err := got.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host}); err != nil {
					t.Errorf("%s, %v: %v", n.Stage(), want, err)
				}
			}
			port, err := n.ClusterPort()
			if err != nil {
				t.Fatal(err)
			}
			_, untrusted := got.Leaf.Verify(x509.VerifyOptions{Roots: port.Roots})
			_, nobody := cert.NodeOf(got.Leaf, cluster)
			if member := scheme == tls.Ed25519; (untrusted == nil) != member || (nobody == nil) != member {
				t.Errorf("%v at the cluster port: %v, %v", want, untrusted, nobody)
			}
		}
	}

	// Without a usable file, the node signs its own root certificate, as every other node does.
	s.kill("n1")
	if err := os.WriteFile(filepath.Join(s.configs["n1"].Folder, "api.crt"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.reconfigure("n1", func(cfg *node.Config) { cfg.OwnTLS = true })
	c := s.start("n1")
	s.unseal(c).waitReady()
	verify(c.node)

	s.kill("n1")
	c = s.start("n1")
	c.waitStage(node.Sealed)
	verify(c.node)
	await(t, "a handshake with TLS 1.2", func() bool {
		return tls.Client(dial(t, strings.TrimPrefix(c.url, "http://")), &tls.Config{RootCAs: roots, ServerName: "localhost", MaxVersion: tls.VersionTLS12}).Handshake() == nil
	})
}

// `kubectl port-forward` and `ssh -L` offer the operator port at these names.
func TestANodesCertificateNamesLoopbackWhateverCertificateTheAPIUses(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{disk: "continuous"})
	hello := &tls.ClientHelloInfo{SignatureSchemes: []tls.SignatureScheme{tls.Ed25519}}
	got, err := s.nodes["n1"].node.Membership().APITLS().GetCertificate(hello)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"localhost", "127.0.0.1", "::1"} {
		if err := got.Leaf.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}
}
