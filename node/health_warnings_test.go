package node_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom/node"
)

// unsyncable is an audit file whose fsync fails on demand.
type unsyncable struct{ fails atomic.Bool }

func (*unsyncable) Write(p []byte) (int, error) { return len(p), nil }
func (*unsyncable) Close() error                { return nil }

func (u *unsyncable) Sync() error {
	if u.fails.Load() {
		return syscall.EIO
	}
	return nil
}

func TestStatusShowsTheCertificatesAndAuditLogOfAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		public, key, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
		if err != nil {
			t.Fatal(err)
		}
		s, file := newCluster(t, options{nodes: 3, disk: "continuous"}), new(unsyncable)
		s.kill("n2")
		s.reconfigure("n2", func(cfg *node.Config) {
			cfg.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
			cfg.AuditFile, cfg.Audit.File = "", file
		})
		first, c := s.nodes["n1"], s.start("n2")
		c.waitReady()
		c.waitLog("in api.tls.cert of n2, the certificate expires on")
		first.waitWarning(true, "in api.tls.cert of n2, the certificate expires on")
		for _, fails := range []bool{true, false} {
			file.fails.Store(fails)
			first.waitWarning(fails, "the audit log of n2 cannot be written")
			await(t, "n2 counts for a stop of n1 only while it serves", func() bool {
				safe, why, _ := first.node.Operators().SafeToStop(t.Context(), "n1")
				return safe != fails && strings.Contains(strings.Join(why, ""), "n2 refuses") == fails &&
					strings.Contains(c.node.Operators().Public().Reason, "audit log") == fails
			})
		}
	})
}

// The cluster port kept the old certificate until it expired, and nothing tried again.
func TestACertificateThatCannotBeSavedIsUsedAndSavedLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		s := newCluster(t, options{disk: "continuous"})
		s.kill("n1")
		s.reconfigure("n1", withClock(&wall))
		c := s.start("n1")
		s.unseal(c).waitReady()
		path := filepath.Join(c.cfg.Folder, "node.crt")
		if os.Remove(path) != nil || os.Mkdir(path, 0o700) != nil {
			t.Fatal("node.crt cannot be blocked")
		}
		wall.set(70 * 24 * time.Hour)
		c.waitLog("cannot renew this node's certificate, or save it")
		c.waitWarning(true, "n1 has renewed its certificate but cannot save it")
		await(t, "the cluster port shows the new one", func() bool {
			conn := tls.Client(dial(t, c.node.ClusterAddr()), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"cloakroom-join"}})
			return conn.Handshake() == nil && conn.Close() == nil && conn.ConnectionState().PeerCertificates[0].NotAfter.After(time.Now().Add(hundredDays))
		})
		follow(t, c.node, "check its node.data; its log says why", func() {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			wall.set(71 * 24 * time.Hour)
		})
		c.waitWarning(false, `"certificate"`)

		wall.set((3650 - 20) * 24 * time.Hour)
		c.waitWarning(true, "the former CA certificate of n1 expires on")
	})
}

func TestANodeWithoutAMajorityReportsWhichNodesItHasNotReached(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n1", "n2", "n3")
		c := s.start("n1")
		s.unseal(c)
		await(t, "the names", func() bool { return c.node.Operators().Public().Reason == "it has not reached n2, n3" })
	})
}

func TestAnAdmittedNodeAtAWrongAddressAsksForNoAdmission(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		cfg := e.joinerConfig("n2", e.token())
		cfg.Network.Advertise = freePort(t)
		c := e.run(cfg)
		c.waitStage(node.Pending)
		retryCommand(t, func() error {
			return e.node.Membership().Admit(t.Context(), "custodian-1", "n2", c.node.Fingerprint())
		})
		c.waitStage(node.Sealed)
		await(t, "the reason", func() bool {
			return strings.Contains(c.node.Operators().Public().Advice, "not reached at its registered address")
		})
	})
}

func TestANodeWithAFailingAuditLogIsSafeToStopEvenIfAnotherHasOneToo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, files := newCluster(t, options{nodes: 3, disk: "continuous"}), map[string]*unsyncable{"n2": {}, "n3": {}}
		for name, file := range files {
			s.kill(name)
			s.reconfigure(name, func(cfg *node.Config) { cfg.AuditFile, cfg.Audit.File = "", file })
			s.start(name).waitReady()
			s.waitSettled()
		}
		for _, file := range files {
			file.fails.Store(true)
			defer file.fails.Store(false)
		}
		operators := s.nodes["n1"].node.Operators()
		await(t, "n2 may stop, and n1 may not", func() bool {
			safe, _, _ := operators.SafeToStop(t.Context(), "n2")
			_, why, _ := operators.SafeToStop(t.Context(), "n1")
			return safe && strings.Count(strings.Join(why, ""), "audit log") == 2
		})
	})
}
