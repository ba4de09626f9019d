package cluster

import (
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// An idle shard on disk does not fsync every second. Its expired values are still hidden, and a write is applied with the current
// time.
func TestAnIdleShardKeepsItsTimeCurrentWithOneLogEntryAMinute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, c.change)
		c.settle(h)
		leader, others := h.leaderOf(0)
		if err := h.node(leader).depositWithRetry(t.Context(), 0, 1, "x"); err != nil {
			t.Fatal(err)
		}
		<-time.After(3 * time.Second)
		m := h.node(leader).groups.Group(1).Member()
		before := m.Replica.Progress().Last
		<-time.After(50 * time.Second)
		if now := m.Replica.Progress().Last; now > before+1 {
			t.Errorf("%d entries in 50 s without a write", now-before)
		}
		for _, name := range append(others, leader) {
			var got command.Records
			token := put(1, 0).Fields[0].Token
			if err := h.node(name).Read(t.Context(), 0, cloakroom.Lease, cloakroom.Index{}, []cloakroom.RecordToken{token}, &got); err != nil {
				t.Fatal(err)
			}
			if behind := time.Now().UnixMilli() - int64(got.Time); behind > 2500 {
				t.Errorf("%s reads by a time of %d ms ago", name, behind)
			}
		}
		if err := h.node(others[0]).depositWithRetry(t.Context(), 0, 2, "y"); err != nil {
			t.Fatal(err)
		}
		if behind := time.Now().UnixMilli() - int64(h.node(leader).ShardTime(0)); behind > 2500 {
			t.Errorf("a write was decided by a time of %d ms ago", behind)
		}
		<-time.After(2*time.Minute + 10*time.Second) // entries: the write, a time command right after it, and one each minute
		if now := m.Replica.Progress().Last; now < before+4 {
			t.Error("time stands still")
		}
	})
}
