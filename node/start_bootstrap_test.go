package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/securemem"
)

func TestFirstStartBootstrapsTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", shards: 2})
		n, cfg, made := s.node, s.cfg, s.made
		for _, token := range made.Tokens {
			caller, err := n.APICallers().Authenticate([]byte(secretText(token.Token)), "")
			if err != nil || caller.Principal != token.Principal {
				t.Errorf("token of %s: %v, %v", token.Principal, caller, err)
			}
		}
		if _, err := n.APICallers().Authenticate([]byte("another"), ""); !errors.Is(err, cloakroom.ErrUnauthenticated) {
			t.Errorf("another token: %v", err)
		}
		view := n.DirectoryView()
		if view.ClusterID.String() != made.Cluster || len(view.Shards) != 2 || !view.Settings.SinglePerson {
			t.Errorf("cluster %s with %d shards, settings %+v", view.ClusterID, len(view.Shards), view.Settings)
		}
		if view.KeyringVersion != 1 || view.Recovery == nil || view.Recovery.Threshold != 2 || len(view.Recovery.Shares) != 3 {
			t.Errorf("keyring version %d, recovery %+v", view.KeyringVersion, view.Recovery)
		}
		if _, err := os.Stat(filepath.Join(cfg.Folder, "founding.json")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("founding.json after founding: %v", err)
		}
		if status, err := n.Membership().Unseal(t.Context(), []byte(secretText(made.Shares[0]))); err != nil || status.Sealed {
			t.Errorf("unseal of a node that has its keys: %+v, %v", status, err)
		}

		// Act as if the bootstrap had not yet created a principal.
		n.SetStage(node.Starting)
		if err := os.WriteFile(filepath.Join(cfg.Folder, "founding.json"), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Operators().Authenticate([]byte("another"), ""); !errors.Is(err, cloakroom.ErrStarting) {
			t.Errorf("a token during the founding: %v", err)
		}
	})
}

func TestUnsealRefusesBadSharesAndSucceedsAtTheThreshold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.close()
		n, made := openNode(t, s.cfg).node, s.made
		n.SetSealed()
		if p := n.Membership().Progress(); !p.Sealed || p.Given != 0 || p.Needed != 2 || p.LapsesSec != 0 {
			t.Errorf("before any share: %+v", p)
		}
		offer := func(share string, given int, reason string) {
			t.Helper()
			status, err := n.Membership().Unseal(t.Context(), []byte(share))
			if status.Given != given || !status.Sealed {
				t.Errorf("got %+v, want %d shares", status, given)
			}
			if (err != nil) != (reason != "") || err != nil && (!errors.Is(err, cloakroom.ErrShare) || !strings.Contains(err.Error(), reason)) {
				t.Errorf("got %v, want %q", err, reason)
			}
			if err != nil && strings.Contains(err.Error(), share[20:]) {
				t.Error("the error repeats the share")
			}
		}
		foreign := mustInit(t, initConfig(t))
		offer(secretText(foreign.Shares[0]), 0, "another cluster")
		offer("cloakroom-share-1.nothing of the kind", 0, "copy all of it")
		offer(secretText(made.Shares[2]), 1, "")
		offer(secretText(made.Shares[2]), 1, "here already")
		status, err := n.Membership().Unseal(t.Context(), []byte(secretText(made.Shares[0])+"\n"))
		if err != nil || status.Sealed {
			t.Errorf("second share: %+v, %v", status, err)
		}
		if version, err := n.TakeUnsealedVersion(); version != 1 || err != nil {
			t.Errorf("brought keys of version %d, %v", version, err)
		}
	})
}

// An interrupted bootstrap starts over with new keys.
func TestBootstrapRestartsAfterACrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cfg := initConfig(t)
		cfg.Shards = 2
		mustInit(t, cfg)
		founding, err := os.ReadFile(filepath.Join(cfg.Folder, "founding.json"))
		if err != nil {
			t.Fatal(err)
		}
		first := openNode(t, folderConfig(t, cfg.Name, cfg.Folder)).runInBackground()
		first.waitReady()
		before, err := os.ReadFile(filepath.Join(cfg.Folder, "keyring.age"))
		if err != nil {
			t.Fatal(err)
		}
		first.crash()
		if err := os.WriteFile(filepath.Join(cfg.Folder, "founding.json"), founding, 0o600); err != nil {
			t.Fatal(err)
		}
		openNode(t, first.cfg).runInBackground().waitReady()
		after, err := os.ReadFile(filepath.Join(cfg.Folder, "keyring.age"))
		if err != nil || string(before) == string(after) {
			t.Errorf("the keyring file is the old one: %v", err)
		}
		aside, err := filepath.Glob(filepath.Join(cfg.Folder, "keyring.age.aside-*"))
		if err != nil || len(aside) != 1 {
			t.Fatalf("set aside is %v, %v", aside, err)
		}
		if kept, err := os.ReadFile(aside[0]); err != nil || string(kept) != string(before) {
			t.Errorf("the old keyring file is lost: %v", err)
		}
		if logs, err := filepath.Glob(filepath.Join(cfg.Folder, "directory.aside-*")); err != nil || len(logs) != 1 {
			t.Errorf("the old log is lost: %v, %v", logs, err)
		}
	})
}

func TestBootstrapRefusesMismatchedSettingsOrADamagedFoundingFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*node.Config, string)
		want   string
	}{
		"a file that disagrees":         {func(cfg *node.Config, _ string) { cfg.Shards = 3 }, "cluster.shards is 3 in the node's file and 2 in the cluster"},
		"read replicas that are off":    {func(cfg *node.Config, _ string) { cfg.ReadReplicas = new(true) }, "cluster.read_replicas is true in the node's file and false in the cluster"},
		"another time to count as dead": {func(cfg *node.Config, _ string) { cfg.DeadAfter = time.Minute + 1 }, "cluster.dead_after is 1m0.000000001s in the node's file and 1m0s in the cluster"},
		"another window":                {func(cfg *node.Config, _ string) { cfg.HandoverWindow = time.Second }, "cluster.handover_window is 1s in the node's file and 10m0s in the cluster"},
		"a damaged founding.json": {func(_ *node.Config, dir string) {
			os.WriteFile(filepath.Join(dir, "founding.json"), []byte("{}"), 0o600)
		}, "founding.json"},
	} {
		runBubble(t, name, func(t *testing.T) {
			cfg := initConfig(t)
			cfg.Shards = 2
			mustInit(t, cfg)
			run := folderConfig(t, cfg.Name, cfg.Folder)
			c.change(&run, cfg.Folder)
			if err := openNode(t, run).node.Run(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if _, err := os.Stat(filepath.Join(cfg.Folder, "keyring.age")); err == nil {
				t.Error("a keyring file was written")
			}
		})
	}
}

// Unseal reports a keyring file that is damaged or belongs to another cluster, and does not consume
// the custodians' shares.
func TestUnsealNamesADamagedKeyring(t *testing.T) {
	bubble(t, func(t *testing.T) {
		own, stranger := newCluster(t, options{disk: "continuous"}), newCluster(t, options{disk: "continuous"})
		own.close()
		cfg, other, made, foreign := own.cfg, stranger.cfg, own.made, stranger.made
		path := filepath.Join(cfg.Folder, "keyring.age")
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		strange, err := os.ReadFile(filepath.Join(other.Folder, "keyring.age"))
		if err != nil {
			t.Fatal(err)
		}
		bad := append([]byte{}, good...)
		bad[len(bad)-5] ^= 1
		for name, c := range map[string]struct {
			file   []byte
			shares []*securemem.Secret
		}{
			"header": {good[1:], made.Shares[:1]}, "body": {bad, made.Shares[:2]}, "another cluster": {strange, foreign.Shares[:2]},
		} {
			if err := os.WriteFile(path, c.file, 0o600); err != nil {
				t.Fatal(err)
			}
			n := openNode(t, cfg).node
			n.SetSealed()
			for _, share := range c.shares {
				_, err = n.Membership().Unseal(t.Context(), []byte(secretText(share)))
			}
			if !errors.Is(err, cloakroom.ErrState) || !strings.Contains(err.Error(), "damaged") {
				t.Errorf("%s: %v", name, err)
			}
			if _, err := n.TakeUnsealedVersion(); err == nil {
				t.Errorf("%s: keys were brought", name)
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// After the whole cluster has stopped, enough shares bring back the directory with its tokens, schema
// and recovery recipient.
func TestUnsealingAStoppedClusterRestoresItsTokensAndSchema(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.close()
		n, made := s.startSealed().node, s.made
		if _, err := n.APICallers().Authenticate([]byte(secretText(made.Tokens[0].Token)), ""); !errors.Is(err, cloakroom.ErrSealed) {
			t.Errorf("a token while it is sealed: %v", err)
		}
		s.unseal(s.testNode).waitReady()
		for _, token := range made.Tokens {
			if caller, err := n.APICallers().Authenticate([]byte(secretText(token.Token)), ""); err != nil || caller.Principal != token.Principal {
				t.Errorf("token of %s: %v, %v", token.Principal, caller, err)
			}
		}
		view := n.DirectoryView()
		if view.Recovery == nil || len(view.Recovery.Shares) != 3 || view.KeyringVersion != 1 || len(view.Schema.Fields) != 6 {
			t.Errorf("recovery %+v, keyring %d, %d fields", view.Recovery, view.KeyringVersion, len(view.Schema.Fields))
		}
		if n.Membership().Progress().Sealed {
			t.Error("it says that it is sealed")
		}
	})
}

// A node rewrites a truncated or corrupt keyring file. Otherwise custodians would find the damage only
// after all nodes have stopped.
func TestDamagedKeyringFileIsRewritten(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(file []byte) []byte{
		"cut short": func(file []byte) []byte { return file[:100] },
		"a byte": func(file []byte) []byte {
			file[len(file)-1] ^= 1
			return file
		},
	} {
		runBubble(t, name, func(t *testing.T) { damagedKeyring(t, damage) })
	}
}

func damagedKeyring(t *testing.T, damage func(file []byte) []byte) {
	s := newCluster(t, options{disk: "continuous"})
	n, cfg, made := s.node, s.cfg, s.made
	path := filepath.Join(cfg.Folder, "keyring.age")
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, damage(before), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.RewriteKeyring(); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	again := openNode(t, cfg).node
	again.SetSealed()
	for _, share := range made.Shares[1:] {
		if _, err := again.Membership().Unseal(t.Context(), []byte(secretText(share))); err != nil {
			t.Fatal(err)
		}
	}
	if version, err := again.TakeUnsealedVersion(); err != nil || version != 1 {
		t.Errorf("version %d, %v", version, err)
	}
}
