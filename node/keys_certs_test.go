package node_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node"
	"cloakroom/node/internal/membership"
)

// leaf returns the node's current certificate.
func leaf(t *testing.T, n *node.Node) *x509.Certificate {
	t.Helper()
	presented, err := n.Certificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(presented.Certificate) != 2 {
		t.Fatalf("%d certificates are presented, want the node's and the root", len(presented.Certificate))
	}
	c, err := x509.ParseCertificate(presented.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Certificates that last only seconds are renewed in time and keep their key. No connection or request
// fails.
func TestNodeCertificatesAreRenewedWithTheSameKeyAndNoFailedRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const life = 6 * time.Second
		short := func(cfg *node.Config) { cfg.CertificateLife = life }
		e := newCluster(t, options{nodes: 1, config: short})
		c := e.join("n2", short)
		c.waitReady()
		e.waitSettled()
		first, key := leaf(t, c.node), c.node.Fingerprint()
		id := e.deposit(`{"fields":{"display_name":"Ada Lovelace"}}`)
		await(t, "both have a new certificate, twice", func() bool {
			if got := e.call("POST", "/v1/resolve", `{"ids":["`+id.ID+`"],"fields":["display_name"]}`); got.status != 200 || !strings.Contains(got.body, "Ada") {
				t.Fatalf("while certificates change: %d %s", got.status, got.body)
			}
			return leaf(t, c.node).NotAfter.After(first.NotAfter.Add(life)) && leaf(t, e.node).NotAfter.After(first.NotAfter.Add(life))
		})
		if c.node.Fingerprint() != key {
			t.Error("the node has another key now")
		}
		chain, err := os.ReadFile(filepath.Join(c.cfg.Folder, "node.crt"))
		if err != nil || strings.Count(string(chain), "BEGIN CERTIFICATE") != 2 {
			t.Error("node.crt:", err)
		}
		await(t, "two renewals stand in the log", func() bool {
			return strings.Count(c.logs.String(), "renewed the certificate of this node") >= 2
		})
	})
}

// A node can return after its certificate has expired: an expired certificate is enough to get the
// keys and a new certificate.
func TestANodeComesBackWithAnExpiredCertificate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		e := newCluster(t, options{nodes: 1, config: withClock(&wall)})
		e.join("n3", withClock(&wall)).waitReady()
		c := e.join("n2", withClock(&wall))
		c.waitReady()
		e.waitSettled()
		was := leaf(t, c.node)
		c.close()
		wall.set(100 * 24 * time.Hour)
		c = e.restart(c)
		c.waitReady()
		await(t, "a new certificate", func() bool { return leaf(t, c.node).NotAfter.After(was.NotAfter) })
		if got, want := cert.KeyDigest(leaf(t, c.node)), cert.KeyDigest(was); got != want {
			t.Error("it has another key")
		}
		e.waitSettled()
	})
}

// Start-up and the renewal loop both renew an expired certificate. One used to remove the other's
// half-written file, and the start failed.
func TestConcurrentCertificateRenewalsAllSucceed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newCluster(t, options{disk: "continuous"}).node
		var renewing sync.WaitGroup
		for range 4 {
			renewing.Go(func() {
				for range 25 {
					if err := n.Membership().Renew(t.Context()); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		renewing.Wait()
	})
}

// A sealed node cannot renew its certificate. It must do so as soon as it has the keys, or other nodes
// would refuse it until the next attempt, a minute later.
func TestAnExpiredCertificateIsRenewedAsSoonAsTheNodeIsUnsealed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const later = 182 * 24 * time.Hour
		s := newCluster(t, options{disk: "continuous"})
		n := s.restart(s.testNode, withClockAhead(later)).node
		s.waitLog("no other node renewed it")
		follow(t, n, "check its clock, and see that it gets its keys", func() { s.unseal(s.testNode) })
		s.waitReady()
		if until := leaf(t, n).NotAfter; until.Before(time.Now().Add(later)) {
			t.Errorf("it is ready with a certificate that expired on %v", until)
		}
	})
}

func TestAPendingNodeRenewsItsCertificate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		var wall clock
		c := e.join("n2", withClock(&wall))
		c.waitStage(node.Pending)
		was := leaf(t, c.node)
		wall.set(65 * 24 * time.Hour) // two thirds are over
		await(t, "a new certificate", func() bool { return !leaf(t, c.node).Equal(was) })
		if audit := e.node.AuditLines(); !strings.Contains(audit, `"principal":"n2","action":"node-renew"`) {
			t.Error("the renewal is not in the audit log")
		}
	})
}

// A pending node whose first certificate expired while it was down can still be admitted.
func TestANodeIsAdmittedWithAnExpiredCertificate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover, config: withClock(&wall)})
		c := e.join("n2", withClock(&wall))
		c.waitStage(node.Pending)
		c.close()
		wall.set(100 * 24 * time.Hour)
		c = e.restart(c)
		e.admit(c)
		if now := leaf(t, c.node); cert.Waits(now) || now.NotAfter.Before(wall.now()) {
			t.Error("it has the certificate of a node that waits, until", now.NotAfter)
		}
	})
}

// The holder of a join token used to get a cluster certificate for any host name, and could
// impersonate that host.
func TestJoinerGetsNoCertificateForOtherHosts(t *testing.T) {
	t.Parallel()
	const victim = "n1.example.org"
	for name, test := range map[string]struct {
		cluster options
		pending bool
	}{
		"one person":     {options{nodes: 1}, false},
		"several people": {options{disk: "continuous", custodians: true}, true},
	} {
		runBubble(t, name, func(t *testing.T) {
			token, err := membership.ParseJoinToken(newCluster(t, test.cluster).token())
			if err != nil {
				t.Fatal(err)
			}
			key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			level := pkix.Name{SerialNumber: fmt.Sprint(directory.Level)}
			csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: level, DNSNames: []string{victim}}, key)
			if err != nil {
				t.Fatal(err)
			}
			req := wire.EnterRequest{Ticket: token.Ticket, Node: "n9", Address: victim + ":9999", API: victim + ":8200", Certificate: csr}
			body, root, err := cluster.AnonymousClient{Addr: token.Addresses[0], Pin: token.Pin, Carrier: network(t), Now: time.Now, Sign: token.Sign}.Ask(t.Context(), req.Append(nil))
			if err != nil {
				t.Fatal(err)
			}
			var reply wire.EnterReply
			if err := reply.Decode(body); err != nil || reply.Verdict != wire.Granted || reply.Pending != test.pending {
				t.Fatalf("%v, %s %s", err, reply.Verdict, reply.Text)
			}
			given, err := x509.ParseCertificate(reply.Certificate)
			if err != nil {
				t.Fatal(err)
			}
			if given.VerifyHostname(victim) == nil {
				t.Error("it may call itself", victim)
			}
			roots := x509.NewCertPool()
			roots.AddCert(root)
			if _, err := given.Verify(x509.VerifyOptions{Roots: roots}); (err != nil) != test.pending { // as a server
				t.Errorf("as a server: %v", err)
			}
		})
	}
}

func TestAMemberShowsItsSavedCertificateBeforeItRuns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{nodes: 1, disk: "continuous"}).list()[0]
		want := leaf(t, h.node)
		h.close()
		shown := must[*tls.Certificate](t)(openNode(t, h.cfg).node.Membership().TLS().GetCertificate(&tls.ClientHelloInfo{}))
		if !bytes.Equal(shown.Certificate[0], want.Raw) {
			t.Error("the operator port shows another certificate than the saved one")
		}
	})
}
