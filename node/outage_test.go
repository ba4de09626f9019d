package node_test

import (
	"log/slog"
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
func TestTheWholeClusterComesBack(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	cfg := initConfig(t)
	cfg.SinglePerson, cfg.Shards = false, 2
	cfg.Settings.HandoverSec = 60
	made := mustInit(t, cfg)
	e := &joinCluster{t: t, logs: &logBuffer{}}
	run := folderConfig(cfg)
	run.Network.Listen = freePort(t)
	run.Logger = slog.New(slog.NewTextHandler(e.logs, nil))
	first := e.start(run)
	first.waitReady()
	e.first = &testNode{t: t, node: first.node}
	second := e.start(e.joinerConfig("n2", e.token()))
	e.admit(second)
	third := e.start(e.joinerConfig("n3", e.token()))
	e.admit(third)
	e.waitSettled(3)
	all := []*diskNode{first, second, third}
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
	for _, share := range made.Shares[:2] {
		if _, err := all[1].node.Membership().Unseal(t.Context(), []byte(secretText(share))); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range all {
		c.waitReady()
	}
	e.first.node = all[0].node
	e.waitSettled(3)
	for _, c := range all {
		await(t, "a certificate that is good now", func() bool { return leaf(t, c.node).NotAfter.After(later()) })
	}
}

// A node trusts its record of the other nodes only if a node with the keys wrote it.
func TestUnauthenticatedPeerListIsIgnored(t *testing.T) {
	t.Parallel()
	cfg := initConfig(t)
	cfg.Shards = 1
	made := mustInit(t, cfg)
	e := &joinCluster{t: t, logs: &logBuffer{}}
	run := folderConfig(cfg)
	run.Network.Listen = freePort(t)
	c := e.start(run)
	c.waitReady()
	path := filepath.Join(cfg.Folder, "members.json")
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
		c = e.restart(c, nil)
		c.waitStage(node.Sealed)
		for _, share := range made.Shares[:2] {
			if _, err := c.node.Membership().Unseal(t.Context(), []byte(secretText(share))); err != nil {
				t.Fatal(err)
			}
		}
		c.waitReady()
		if got := strings.Contains(c.logs.String(), "members.json was not written by a node of this cluster"); got != test.noticed {
			t.Errorf("noticed: %v, want %v", got, test.noticed)
		}
		c.close()
	}
	if err := os.WriteFile(path, []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	c = e.restart(c, nil)
	c.waitStage(node.Sealed)
	if log := c.logs.String(); !strings.Contains(log, "members.json: not what this version writes") {
		t.Error("garbage was not noticed:\n", log)
	}
}
