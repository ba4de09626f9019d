package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
)

// After the whole cluster has stopped, custodians unseal one node and the others get the keys from it.
// That must work although the directory has no majority until they have the keys, and even after half
// a year, when all certificates have expired.
func TestOneUnsealRestartsAStoppedClusterWhoseCertificatesHaveExpired(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestUnsealingOneNodeUnsealsAllAfterAFullClusterStop")
	}
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 3, disk: "continuous", custodians: true, init: func(cfg *node.InitConfig) { cfg.Settings.HandoverSec = 60 }})
		all := e.list()
		for _, c := range all {
			await(t, "everybody remembers everybody", func() bool {
				data, err := os.ReadFile(filepath.Join(c.cfg.Folder, "members.json"))
				return err == nil && strings.Count(string(data), `"life"`) == 3
			})
		}
		for _, c := range all {
			c.close()
		}
		later := func() time.Time { return time.Now().Add(182 * 24 * time.Hour) }
		for i, c := range all {
			all[i] = e.restart(c, func(cfg *node.Config) { cfg.Now = later })
		}
		for _, c := range all {
			c.waitStage(node.Sealed)
		}
		e.unseal(all[1])
		e.waitAllReady()
		e.waitSettled()
		for _, c := range all {
			await(t, "a certificate that is good now", func() bool { return leaf(t, c.node).NotAfter.After(later()) })
		}
	})
}

// A node trusts its record of the other nodes only if a node with the keys wrote it.
func TestUnauthenticatedPeerListIsIgnored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous"})
		c := e.testNode
		path := filepath.Join(c.cfg.Folder, "members.json")
		await(t, "members.json is there", func() bool {
			_, err := os.Stat(path)
			return err == nil
		})
		c.close()
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		forged := strings.Replace(string(data), `"handover_s":0`, `"handover_s":999999`, 1)
		if forged == string(data) {
			t.Fatalf("nothing forged in %s", data)
		}
		for _, test := range []struct {
			content string
			noticed bool
		}{{string(data), false}, {forged, true}} {
			if err := os.WriteFile(path, []byte(test.content), 0o600); err != nil {
				t.Fatal(err)
			}
			c = e.restart(c)
			e.unseal(c).waitReady()
			if got := strings.Contains(c.logs.String(), "members.json was not written by a node of this cluster"); got != test.noticed {
				t.Errorf("noticed: %v, want %v", got, test.noticed)
			}
			c.close()
		}
		if err := os.WriteFile(path, []byte("garbage"), 0o600); err != nil {
			t.Fatal(err)
		}
		c = e.restart(c)
		c.waitStage(node.Sealed)
		if log := c.logs.String(); !strings.Contains(log, "members.json: not what this version writes") {
			t.Error("garbage was not noticed:\n", log)
		}
	})
}
