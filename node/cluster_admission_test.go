package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/cert"
	"cloakroom/node"
)

// shortHandover makes a node need a custodian once it has been down for a second.
func shortHandover(cfg *node.InitConfig) { cfg.Settings.HandoverSec = 1 }

func TestJoiningNodeGetsNoKeysUntilACustodianAdmitsItsFingerprint(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		cfg := e.joinerConfig("n2", e.token())
		cfg.Network.API = "n2.example.org:8200"
		c := e.run(cfg)
		c.waitStage(node.Pending)
		if !cert.Waits(leaf(t, c.node)) {
			t.Error("a pending node can pass for a server")
		}
		if log := c.logs.String(); !strings.Contains(log, c.node.Fingerprint()) {
			t.Error("the node does not show its fingerprint:\n", log)
		}
		admit := func(name, fingerprint string) error {
			return e.node.Membership().Admit(t.Context(), "custodian-1", name, fingerprint)
		}
		for name, test := range map[string]struct {
			err  error
			want error
		}{
			"another fingerprint": {admit("n2", e.node.Fingerprint()), cloakroom.ErrConflict},
			"no fingerprint":      {admit("n2", "n2"), cloakroom.ErrMalformed},
			"another node":        {admit("n3", c.node.Fingerprint()), cloakroom.ErrNotFound},
		} {
			if !errors.Is(test.err, test.want) {
				t.Errorf("%s: %v", name, test.err)
			}
		}
		c = e.restart(c) // it still waits after a restart
		c.waitStage(node.Pending)
		if caller, err := c.node.APICallers().Authenticate([]byte("token"), ""); !errors.Is(err, cloakroom.ErrSealed) {
			t.Error("a pending node knows", caller, err)
		}
		if list, err := e.node.Operators().Nodes(t.Context()); err != nil || !list[1].Waits || list[0].Waits {
			t.Errorf("who waits: %+v, %v", list, err)
		}
		e.admit(c)
		if err := leaf(t, c.node).VerifyHostname("n2.example.org"); err != nil || cert.Waits(leaf(t, c.node)) {
			t.Error("an admitted one:", err)
		}
		if err := admit("n2", c.node.Fingerprint()); err != nil { // a second custodian admits it too
			t.Error("admitted again:", err)
		}
		audit := e.node.AuditLines()
		for _, action := range []string{"node-enter", "keys-give"} {
			if !strings.Contains(audit, `"action":"`+action+`","key":"`+c.node.Fingerprint()+`"`) {
				t.Errorf("%s without the key's fingerprint:\n%s", action, audit)
			}
		}
		if n := strings.Count(audit, `"action":"keys-give","key":"`+c.node.Fingerprint()+`","asked":0,"found":0,"missing":0,"outcome":"unadmitted"`); n != 2 {
			t.Errorf("%d refusals in the audit log, want one for each life:\n%s", n, audit)
		}
		if n := strings.Count(audit, `"action":"keys-give","key":"`+c.node.Fingerprint()+`","asked":0,"found":0,"missing":0,"outcome":"ok"`); n != 1 {
			t.Errorf("%d hand-overs in the audit log", n)
		}
	})
}

// Two custodians admit the same node. The second admission, given just after the node got the keys,
// used to stay valid, so that any later start got the keys without a custodian.
func TestASecondCustodiansAdmissionDoesNotAdmitALaterStartOfTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		c := e.join("n2")
		c.waitStage(node.Pending)
		admit := func(who string) {
			t.Helper()
			if err := e.node.Membership().Admit(t.Context(), who, "n2", c.node.Fingerprint()); err != nil {
				t.Fatal(err)
			}
		}
		admit("custodian-1")
		await(t, "its life to be registered", func() bool {
			info, _ := e.node.DirectoryView().Node("n2")
			return info.Incarnation != ""
		})
		admit("custodian-2")
		if info, _ := e.node.DirectoryView().Node("n2"); info.Admitted != 0 {
			t.Error("another start is admitted")
		}
		c.waitReady()
	})
}

func TestNodeMustBeAdmittedAgainIfItsAdmissionIsUnusedForAnHour(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover, config: withClock(&wall)})
		c := e.join("n2", withClock(&wall))
		c.waitStage(node.Pending)
		fingerprint := c.node.Fingerprint()
		c.close()
		retryCommand(t, func() error { return e.node.Membership().Admit(t.Context(), "custodian-1", "n2", fingerprint) })
		wall.set(61 * time.Minute)
		c = e.restart(c)
		await(t, "the node to wait for a custodian again", func() bool {
			info, _ := e.node.DirectoryView().Node("n2")
			if info.Incarnation != "" {
				t.Fatal("the node got the keys")
			}
			return e.node.Membership().Waits(&info)
		})
		e.admit(c)
	})
}

// A node that was down for too long needs a custodian again. An outdated copy of its folder gets no
// keys at all.
func TestRestartAfterLongDowntimeNeedsAdmission(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		third := e.join("n3")
		e.admit(third)
		c := e.join("n2")
		e.admit(c)
		e.waitSettled()
		c.close()
		copied := filepath.Join(t.TempDir(), "copied")
		if err := os.CopyFS(copied, os.DirFS(c.cfg.Folder)); err != nil {
			t.Fatal(err)
		}
		over := time.Now().Add(3500 * time.Millisecond)
		await(t, "the window is over", func() bool { return time.Now().After(over) })

		c = e.restart(c)
		c.waitStage(node.Pending)
		await(t, "a member is shown to wait", func() bool {
			list, err := e.node.Operators().Nodes(t.Context())
			return err == nil && list[1].State == "member" && list[1].Waits
		})
		e.admit(c)
		e.waitSettled()

		elsewhere := e.restart(c, listening(freePort(t)))
		elsewhere.waitRefused("is registered at " + c.cfg.Network.Listen + " and says")
		elsewhere.close()
		old := e.restart(c, func(cfg *node.Config) { cfg.Folder = copied })
		if err := old.waitFailed(); !strings.Contains(err.Error(), "it is a copy, or was put back from a backup") {
			t.Error("a copied folder:", err)
		}
		old.close()
		c = e.restart(c) // the genuine folder still works
		e.admit(c)
	})
}

// A removed node learns of its removal, and joins again from its old folder with a token.
func TestANodeComesBackAfterItsRemoval(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		e.admit(e.join("n3"))
		c := e.join("n2")
		e.admit(c)
		e.waitSettled()
		c.close()
		if err := e.node.RemoveDead(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		c = e.restart(c)
		if err := c.waitFailed(); !strings.Contains(err.Error(), "removed from the cluster") || c.node.Stage() != node.Removed {
			t.Errorf("stage %s, %v", c.node.Stage(), err)
		}
		token := e.token()
		c = e.restart(c, func(cfg *node.Config) { cfg.JoinToken = token })
		e.admit(c)
	})
}

// A node that nobody admits can be removed. It learns of that, and its name becomes free.
func TestANodeThatNobodyAdmitsIsRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		c := e.join("n2")
		c.waitStage(node.Pending)
		if err := e.node.Operators().Remove(t.Context(), "operator", "n2", false); err != nil {
			t.Fatal(err)
		}
		if err := c.waitFailed(); !strings.Contains(err.Error(), "removed from the cluster") || c.node.Stage() != node.Removed {
			t.Errorf("stage %s, %v", c.node.Stage(), err)
		}
		e.admit(e.join("n2"))
	})
}
