package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
	"cloakroom/node/folder"
	"cloakroom/node/internal/membership"
)

func TestANodeJoinsByItsToken(t *testing.T) {
	t.Parallel()
	e := newCluster(t, options{nodes: 1})
	token := e.token()
	c := e.run(e.joinerConfig("n2", token))
	c.waitReady()
	if got := c.node.Stage(); got != node.Ready {
		t.Errorf("stage %s", got)
	}
	if !strings.HasPrefix(c.node.Fingerprint(), "sha256:") || c.node.ClusterFingerprint() != e.node.ClusterFingerprint() {
		t.Error("fingerprints:", c.node.Fingerprint(), c.node.ClusterFingerprint(), e.node.ClusterFingerprint())
	}
	audit := e.node.AuditLines()
	for _, want := range []string{`"principal":"n2","action":"node-enter"`, `"principal":"n2","action":"keys-give"`} {
		if !strings.Contains(audit, want) {
			t.Errorf("the audit log has no %s:\n%s", want, audit)
		}
	}
	secret := string(token[len("cloakroom-join-1."):])
	for where, text := range map[string]string{"audit log": audit, "log of the cluster": e.logs.String(), "log of the node": c.logs.String(),
		"configuration": fmt.Sprintf("%v %+v", c.cfg, &c.cfg)} {
		if strings.Contains(text, secret) || strings.Contains(text, secret[len(secret)-40:]) {
			t.Errorf("the token is in the %s", where)
		}
	}
}

func TestAJoinIsRefusedForABadTokenATakenNameOrDifferentSettings(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		e := newCluster(t, options{nodes: 1, config: withClock(&wall)})
		other := newCluster(t, options{nodes: 1})
		used := e.token()
		first := e.run(e.joinerConfig("n2", used))
		first.waitReady()
		for _, test := range []struct {
			name  string
			token []byte
			want  string
			as    func(*node.Config)
		}{
			{"a second use", used, "was used for n2 before", nil},
			{"a name that is taken", e.token(), "a node called n2 is in the cluster", func(cfg *node.Config) { cfg.Name = "n2" }},
			{"of another cluster", spliceToken(t, other.token(), e.token()), "of another cluster", nil},
			{"other shards", e.token(), "cluster.shards is 8 in the node's file and 2 in the cluster", withShards(8)},
			{"other recovery", e.token(), "recovery.mode is continuous in the node's file and none in the cluster", func(cfg *node.Config) { cfg.RecoveryMode = "continuous" }},
		} {
			cfg := e.joinerConfig("n3", test.token)
			if test.as != nil {
				test.as(&cfg)
			}
			c := e.run(cfg)
			if err := c.waitFailed(); !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: %v, want %q", test.name, err, test.want)
			}
			c.close()
		}
		old := e.joinerConfig("n3", e.token())
		wall.set(61 * time.Minute)
		if err := e.run(old).waitFailed(); !strings.Contains(err.Error(), "expired") || !strings.Contains(err.Error(), "cloakroom join-token create") {
			t.Errorf("an hour later: %v", err)
		}
		if text := e.logs.String(); !strings.Contains(text, "a join token was used a second time") {
			t.Error("nobody was alarmed")
		}
		if audit := e.node.AuditLines(); !strings.Contains(audit, `"action":"node-enter","asked":0,"found":0,"missing":0,"outcome":"used-token"`) {
			t.Error("the second use is not in the audit log:\n", audit)
		} else if strings.Contains(audit, `"n3"`) { // a random fingerprint can contain the bare name
			t.Error("the audit log has the name that a refused node chose:\n", audit)
		}
		if page := e.call("GET", "/metrics", "").body; !strings.Contains(page, `cloakroom_entries_total{verdict="used-token"} 1`) {
			t.Error("the second use is not counted")
		}
	})
}

// An unusable join token is refused before anything is written to disk. The node used to leave a
// folder behind, which the next attempt found.
func TestUnusableJoinTokenWritesNothing(t *testing.T) {
	t.Parallel()
	token := func(cluster byte) []byte {
		text, err := (&membership.JoinToken{Cluster: [16]byte{cluster}, Expires: time.Now().Add(time.Hour), Addresses: []string{"127.0.0.1:1"}}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	good := token(1)
	cfg := node.Config{Name: "n2", Memory: unlockedMemory(0), KeepDumpable: true, Network: &node.Network{Listen: "127.0.0.1:8202"}}
	refused := func(name, want string, cfg node.Config) {
		t.Helper()
		n, err := node.Open(t.Context(), cfg)
		if err == nil {
			n.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), string(cfg.JoinToken)) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	for _, test := range []struct {
		name   string
		token  []byte
		listen string
		want   string
	}{
		{"not a token", []byte("hello-there"), "127.0.0.1:8202", "not a join token"},
		{"a damaged one", good[:len(good)-2], "127.0.0.1:8202", "not a join token"},
		{"nowhere to be found", good, "0.0.0.0:8202", "cluster.advertise is missing"},
	} {
		cfg := cfg
		cfg.Folder, cfg.JoinToken, cfg.Network = filepath.Join(t.TempDir(), "n2"), test.token, &node.Network{Listen: test.listen}
		refused(test.name, test.want, cfg)
		if _, err := os.Stat(cfg.Folder); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the folder is there: %v", test.name, err)
		}
	}
	// The folder of an existing member is left unchanged.
	made := initConfig(t)
	mustInit(t, made)
	before, err := os.ReadFile(filepath.Join(made.Folder, "node.json"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Folder, cfg.Name, cfg.JoinToken = made.Folder, made.Name, good
	refused("of another cluster", "give the node that joins another folder", cfg)
	if after, err := os.ReadFile(filepath.Join(made.Folder, "node.json")); err != nil || !bytes.Equal(before, after) {
		t.Errorf("node.json has changed: %v", err)
	}
}

// The operator of a joining node knows its key from the start. Without the key, the operator could not
// ask the node what it waits for.
func TestANewNodeHasAFingerprintBeforeItJoins(t *testing.T) {
	text, err := (&membership.JoinToken{Cluster: [16]byte{1}, Expires: time.Now().Add(time.Hour), Addresses: []string{"127.0.0.1:1"}}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Open(t.Context(), node.Config{Name: "n2", Folder: filepath.Join(t.TempDir(), "n2"), JoinToken: text, KeepDumpable: true,
		Memory: unlockedMemory(0), Network: &node.Network{Listen: "127.0.0.1:8202"}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if n.Fingerprint() == "" {
		t.Error("it has no fingerprint")
	}
}

// spliceToken returns the token of one cluster with the addresses of another's.
func spliceToken(t *testing.T, secret, addresses []byte) []byte {
	t.Helper()
	a, err := membership.ParseJoinToken(secret)
	if err != nil {
		t.Fatal(err)
	}
	b, err := membership.ParseJoinToken(addresses)
	if err != nil {
		t.Fatal(err)
	}
	a.Addresses = b.Addresses
	text, err := a.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// forgetPeers stops the node, and removes the other nodes from its folder.
func (c *testNode) forgetPeers() {
	c.t.Helper()
	c.close()
	f, err := folder.Open(disk.OS(), c.cfg.Folder)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()
	if err := f.Update(func(node *folder.Node) { node.Peers = nil }); err != nil {
		c.t.Fatal(err)
	}
}

// A node that restarts soon after it stopped gets the keys without a custodian. If it is also given a
// join token, it uses the token only to find the other nodes.
func TestQuickRestartNeedsNoCustodian(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		e.join("n3").waitReady() // a third node, because a cluster of two cannot lose one
		token := e.token()
		c := e.run(e.joinerConfig("n2", token))
		c.waitReady()
		e.waitSettled()
		was := c.node.Fingerprint()
		c = e.restart(c)
		c.waitReady()
		e.waitSettled()
		if c.node.Fingerprint() != was {
			t.Error("another fingerprint")
		}
		c.forgetPeers()
		c = e.restart(c, func(cfg *node.Config) { cfg.JoinToken = token })
		c.waitReady()
		if n := strings.Count(c.logs.String(), "the join token is not used"); n != 1 {
			t.Errorf("%d lines about the token", n)
		}
	})
}
