package node_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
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
func TestCertificatesAreRenewed(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const life = 6 * time.Second
	short := func(cfg *node.Config) { cfg.CertificateLife = life }
	e := startJoinCluster(t, short)
	cfg := e.joinerConfig("n2", e.token())
	short(&cfg)
	c := e.start(cfg)
	c.waitReady()
	e.waitSettled(2)
	first, key := leaf(t, c.node), c.node.Fingerprint()
	id := e.first.deposit(`{"fields":{"display_name":"Ada Lovelace"}}`)
	await(t, "both have a new certificate, twice", func() bool {
		if got := e.first.call("POST", "/v1/resolve", `{"ids":["`+id.ID+`"],"fields":["display_name"]}`); got.status != 200 || !strings.Contains(got.body, "Ada") {
			t.Fatalf("while certificates change: %d %s", got.status, got.body)
		}
		return leaf(t, c.node).NotAfter.After(first.NotAfter.Add(life)) && leaf(t, e.first.node).NotAfter.After(first.NotAfter.Add(life))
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
}

// A node can return after its certificate has expired: an expired certificate is enough to get the
// keys and a new certificate.
func TestANodeComesBackWithAnExpiredCertificate(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	var ahead atomic.Int64
	clock := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	e := startJoinCluster(t, func(cfg *node.Config) { cfg.Now = clock })
	e.startAt(e.joinerConfig("n3", e.token()), clock).waitReady()
	c := e.startAt(e.joinerConfig("n2", e.token()), clock)
	c.waitReady()
	e.waitSettled(3)
	was := leaf(t, c.node)
	c.close()
	ahead.Store(int64(100 * 24 * time.Hour))
	c = e.restart(c, nil)
	c.waitReady()
	await(t, "a new certificate", func() bool { return leaf(t, c.node).NotAfter.After(was.NotAfter) })
	if got, want := cert.KeyDigest(leaf(t, c.node)), cert.KeyDigest(was); got != want {
		t.Error("it has another key")
	}
	e.waitSettled(3)
}

// startAt is start with a clock.
func (e *joinCluster) startAt(cfg node.Config, clock func() time.Time) *diskNode {
	cfg.Now = clock
	return e.start(cfg)
}

// Start-up and the renewal loop both renew an expired certificate. One used to remove the other's
// half-written file, and the start failed.
func TestTwoRenewalsAtOnce(t *testing.T) {
	t.Parallel()
	cfg := initConfig(t)
	cfg.Shards = 1
	mustInit(t, cfg)
	n := openNode(t, folderConfig(cfg))
	if err := n.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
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
}

// A sealed node cannot renew its certificate. It must do so as soon as it has the keys, or other nodes
// would refuse it until the next attempt, a minute later.
func TestAnExpiredCertificateIsRenewedWithTheKeys(t *testing.T) {
	t.Parallel()
	cfg := initConfig(t)
	cfg.Shards = 1
	made := mustInit(t, cfg)
	bootstrapAndStop(t, cfg)
	later := func() time.Time { return time.Now().Add(182 * 24 * time.Hour) }
	logs := &logBuffer{}
	run := folderConfig(cfg)
	run.Now, run.Logger = later, slog.New(slog.NewTextHandler(logs, nil))
	n := openNode(t, run)
	ran := make(chan error, 1)
	go func() { ran <- n.Run(t.Context()) }() // ends when it is ready, or with the test
	await(t, "it has tried in vain", func() bool { return strings.Contains(logs.String(), "no other node renewed it") })
	follow(t, n, "check its clock, and see that it gets its keys", func() {
		for _, share := range made.Shares[:2] {
			if _, err := n.Membership().Unseal(t.Context(), []byte(secretText(share))); err != nil {
				t.Fatal(err)
			}
		}
	})
	if err := <-ran; err != nil {
		t.Fatal(err)
	}
	if until := leaf(t, n).NotAfter; until.Before(later()) {
		t.Errorf("it is ready with a certificate that expired on %v", until)
	}
}

func TestAPendingNodeRenewsItsCertificate(t *testing.T) {
	t.Parallel()
	e := bootstrapJoinCluster(t)
	cfg := e.joinerConfig("n2", e.token())
	var ahead atomic.Int64
	cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	c := e.start(cfg)
	c.waitStage(node.Pending)
	was := leaf(t, c.node)
	ahead.Store(int64(65 * 24 * time.Hour)) // two thirds are over
	await(t, "a new certificate", func() bool { return !leaf(t, c.node).Equal(was) })
	if audit := e.first.node.AuditLines(); !strings.Contains(audit, `"principal":"n2","action":"node-renew"`) {
		t.Error("the renewal is not in the audit log")
	}
}

// A pending node whose first certificate expired while it was down can still be admitted.
func TestANodeIsAdmittedWithAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	clock := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	e := bootstrapJoinClusterAt(t, clock)
	c := e.startAt(e.joinerConfig("n2", e.token()), clock)
	c.waitStage(node.Pending)
	c.close()
	ahead.Store(int64(100 * 24 * time.Hour))
	c = e.restart(c, nil)
	e.admit(c)
	if now := leaf(t, c.node); cert.Waits(now) || now.NotAfter.Before(clock()) {
		t.Error("it has the certificate of a node that waits, until", now.NotAfter)
	}
}

// The holder of a join token used to get a cluster certificate for any host name, and could
// impersonate that host.
func TestJoinerGetsNoCertificateForOtherHosts(t *testing.T) {
	t.Parallel()
	const victim = "n1.example.org"
	for name, test := range map[string]struct {
		open    func(*testing.T) *joinCluster
		pending bool
	}{
		"one person":     {func(t *testing.T) *joinCluster { return startJoinCluster(t, nil) }, false},
		"several people": {bootstrapJoinCluster, true},
	} {
		t.Run(name, func(t *testing.T) {
			token, err := membership.ParseJoinToken(test.open(t).token())
			if err != nil {
				t.Fatal(err)
			}
			key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{victim}}, key)
			if err != nil {
				t.Fatal(err)
			}
			req := wire.EnterRequest{Ticket: token.Ticket, Node: "n9", Address: victim + ":9999", API: victim + ":8200", Certificate: csr}
			body, root, err := cluster.AnonymousClient{Addr: token.Addresses[0], Pin: token.Pin, Now: time.Now, Sign: token.Sign}.Ask(t.Context(), req.Append(nil))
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
