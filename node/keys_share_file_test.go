package node_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
)

func shareFiles(t *testing.T, texts ...string) (paths []string) {
	t.Helper()
	for _, text := range texts {
		path := filepath.Join(t.TempDir(), "share")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

// shareFiles returns enough share files to unseal a node.
func (s *testCluster) shareFiles() []string {
	return shareFiles(s.t, string(s.share(0)), string(s.share(1)))
}

func TestNodesWithShareFilesUnsealThemselvesUnlessMovedOrRemoved(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestShareFilesCountTowardAnUnseal")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		all := []string{"n1", "n2", "n3"}
		var slept atomic.Int64
		began := time.Now()
		for name, cfg := range s.configs {
			cfg.ShareFiles = shareFiles(t, "\ufeff"+string(s.share(0))+"\r\n", string(s.share(1)))
			cfg.Uptime = func() time.Duration { return time.Hour + time.Since(began) + time.Duration(slept.Load()) }
			s.configs[name] = cfg
		}
		for _, apart := range []time.Duration{0, 3 * time.Hour} {
			s.kill(all...)
			for _, name := range all {
				slept.Add(int64(apart))
				if n := s.start(name).node; apart > 0 {
					await(t, name+" has its keys", func() bool { return n.Stage() >= node.Starting })
				}
			}
			for _, name := range all {
				s.nodes[name].waitReady()
			}
			s.waitSettled()
		}

		await(t, "n1 says that n3 can open itself", func() bool {
			status, _ := s.nodes["n1"].node.Operators().FullStatus(t.Context())
			return bytes.Contains(status, []byte("n3 can open itself"))
		})

		s.kill("n3")
		elsewhere := s.configs["n3"]
		elsewhere.Network = &node.Network{Listen: freePort(t)}
		clone := openNode(t, elsewhere).runInBackground()
		await(t, "a clone keeps asking", func() bool { return strings.Count(clone.logs.String(), "no keys yet") > 3 })
		if clone.close(); strings.Contains(clone.logs.String(), "unsealed by") {
			t.Fatal("a node at a new address has unsealed itself")
		}

		await(t, "n3 is removed", func() bool {
			err := s.nodes["n1"].node.RemoveDead(t.Context(), "n3")
			return err == nil || errors.Is(err, cloakroom.ErrNoNode)
		})
		s.waitSettled()
		s.kill("n1", "n2")
		removed := s.start("n3") // first, so that no node can tell it of its removal
		await(t, "n3 has its keys", func() bool { return removed.node.Stage() == node.Starting })
		s.start("n1")
		s.start("n2").waitReady()
		if err := removed.waitFailed(); removed.node.Stage() != node.Removed {
			t.Errorf("a removed node is %s: %v", removed.node.Stage(), err)
		}

		s.nodes["n1"].waitReady()
		s.kill(all...)
		removed = s.start("n3")
		await(t, "n3 remembers its removal", func() bool {
			if removed.node.Stage() == node.Starting {
				t.Fatal("a node that knows of its removal has unsealed itself")
			}
			return strings.Contains(removed.logs.String(), "does not unseal itself")
		})
		s.kill("n3")
		s.start("n1")
		s.start("n2").waitReady()
		s.nodes["n1"].waitReady()
		s.giveJoinToken("n3")
		s.start("n3").waitReady()
		s.kill(all...)
		s.start("n3").waitStage(node.Starting) // it is a member again
	})
}

func TestShareFilesCountTowardAnUnseal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		init := initConfig(t)
		init.Shards, init.Shares, init.Threshold = 1, 3, 3
		made, cfg := mustInit(t, init), folderConfig(t, init.Name, init.Folder)
		share, foreign := secretText(made.Shares[0]), secretText(mustInit(t, initConfig(t)).Shares[0])
		cfg.AuditFile = filepath.Join(cfg.Folder, "audit.log")
		cfg.ShareFiles = shareFiles(t, foreign)
		c := openNode(t, cfg).runInBackground()
		if err := c.waitFailed(); !errors.As(err, new(*node.ShareFileError)) {
			t.Fatalf("a first start with a foreign share: %v", err)
		}
		c.close()
		cfg.ShareFiles = shareFiles(t, share)
		c = openNode(t, cfg).runInBackground()
		c.waitReady()
		c.close()

		for want, files := range map[string][]string{
			"another cluster": shareFiles(t, foreign), "empty": shareFiles(t, "\n"), "share 1 too": shareFiles(t, share, share),
			"age -d": shareFiles(t, "age-encryption.org/v1\n"+strings.Repeat("x", 4000)), "several": shareFiles(t, share+"\n"+foreign),
			"UTF-16": shareFiles(t, "\xff\xfec\x00"), "copy all of it": shareFiles(t, share[:70]),
			"gone: no such file": {filepath.Join(cfg.Folder, "gone")}, "not the share itself": {share},
		} {
			wrong := cfg
			wrong.ShareFiles = files
			if _, err := node.Open(t.Context(), wrong); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), share[40:60]) {
				t.Fatalf("want an error with %q and without the share", want)
			}
		}

		c = openNode(t, cfg).runInBackground()
		c.waitStage(node.Sealed)
		membership := c.node.Membership()
		if _, err := membership.Unseal(t.Context(), []byte(share)); !errors.Is(err, cloakroom.ErrShare) {
			t.Errorf("the share of the file counts twice: %v", err)
		}
		if got := membership.Progress(); got.Given != 1 || got.LapsesSec != 0 {
			t.Errorf("got %+v, want one share that does not lapse", got)
		}
		for i, share := range made.Shares[1:] {
			if got, err := membership.Unseal(t.Context(), []byte(secretText(share))); err != nil || got.Given != i+2 {
				t.Fatalf("share %d: %+v, %v", i+2, got, err)
			}
		}
		c.waitReady()
		c.close()
		if log, err := os.ReadFile(cfg.AuditFile); bytes.Count(log, []byte(`"unseal-files"`)) != 1 {
			t.Errorf("the audit log lacks the unseal: %v\n%s", err, log)
		}
	})
}

func TestARemovedNodeWithShareFilesUnsealsNoMember(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n3")
		await(t, "n3 is removed", func() bool {
			err := s.nodes["n1"].node.RemoveDead(t.Context(), "n3")
			return err == nil || errors.Is(err, cloakroom.ErrNoNode)
		})
		await(t, "n1 has saved that", func() bool {
			file, err := os.ReadFile(filepath.Join(s.configs["n1"].Folder, "node.json"))
			return err == nil && !bytes.Contains(file, []byte(s.configs["n3"].Network.Listen))
		})
		s.kill("n1", "n2")
		s.reconfigure("n3", func(cfg *node.Config) { cfg.ShareFiles = s.shareFiles() })
		member := s.start("n1")
		member.waitStage(node.Sealed)
		removed := s.start("n3")
		await(t, "n1 turns n3 away", func() bool {
			if member.node.Stage() != node.Sealed {
				t.Fatalf("a member took the keys from a removed node:\n%s", member.logs)
			}
			return strings.Contains(removed.logs.String(), cloakroom.ErrDenied.Error())
		})
	})
}
