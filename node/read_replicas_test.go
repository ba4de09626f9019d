package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func (h *testNode) switchReadReplicas(on bool) {
	h.t.Helper()
	retryCommand(h.t, func() error {
		return h.node.Operators().ChangeSetting(h.t.Context(), "operator", "cluster.read_replicas", strconv.FormatBool(on))
	})
}

// awaitReadReplicas waits until `nodes list` has so many read replicas, all ready, and no replica is moving.
func (h *testNode) awaitReadReplicas(want int) {
	h.t.Helper()
	awaitSlowly(h.t, fmt.Sprint(want, " read replicas are ready"), func() bool {
		listed, ready := 0, 0
		for _, n := range must[[]sysapi.Node](h.t)(h.node.Operators().Nodes(h.t.Context())) {
			listed += n.ReadReplicas
			ready += n.ReadReplicasReady
		}
		return listed == want && ready == want && !h.clusterHealth().Checkup.Rebalancing
	})
}

// newReaderCluster returns four nodes on disk with one shard, and the node that has its read replica.
func newReaderCluster(t *testing.T) (*testCluster, *testNode) {
	t.Helper()
	s := newCluster(t, options{nodes: 4, disk: "continuous",
		init: func(cfg *node.InitConfig) { cfg.Settings.ReadReplicas = true }})
	s.awaitReadReplicas(1)
	return s, s.nodes[s.node.DirectoryView().Shards[0].ReadReplicas[0].Node]
}

// resolveLocally resolves people, and fails if the node asks another.
func (h *testNode) resolveLocally(fields string, people ...deposited) page {
	h.t.Helper()
	var ids []string
	for _, d := range people {
		ids = append(ids, d.ID)
	}
	before := h.node.Calls("read")
	p := h.resolve(ids, fields)
	if calls := h.node.Calls("read") - before; calls > 0 {
		h.t.Errorf("a page has made %d calls", calls)
	}
	return p
}

func TestTheSettingForReadReplicasIsTrueOrFalse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		change := func(value string) error {
			return s.node.Operators().ChangeSetting(t.Context(), "operator", "cluster.read_replicas", value)
		}
		if err := change("yes"); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("got %v", err)
		}
		s.must(change("false"))
		s.must(change("true"))
	})
}

func TestAReadReplicaShowsWhatAVoterShows(t *testing.T) {
	if testing.Short() {
		t.Skip("long: four nodes on disk, and a key rotation")
	}
	bubble(t, func(t *testing.T) {
		s, reader := newReaderCluster(t)
		s.changeField("email", map[string]any{"search": "exact", "unique": true}).want(t, 200, "")
		reader.awaitIndex()
		kept := reader.deposit(`{"fields":{"display_name":"Ada","email":"ada@example.org"}}`)
		erased, restricted := s.deposit(withEmail("gone@example.org")), s.deposit(withName("Grace"))
		expired := s.deposit(`{"fields":{"display_name":"Alan"},"ttl":{"display_name":"5s"}}`)
		awaitLeases()
		const fields = `["display_name","email"]`
		if p := reader.resolveLocally(fields, kept, erased, restricted, expired); len(p.Subjects) != 4 {
			t.Fatalf("got %+v", p)
		}

		s.callSubject("DELETE", erased, "", "").want(t, 200, "")
		s.setFlags(restricted, `{"restrictions":{"*":true}}`)
		if p := reader.resolveLocally(fields, kept, erased); len(p.Subjects) != 1 || p.Subjects[kept.ID] == nil {
			t.Errorf("after an erasure: got %+v", p)
		}
		if p := reader.resolve([]string{restricted.ID}, fields); len(p.Missing) != 1 {
			t.Errorf("after a restriction: got %+v", p)
		}
		if found, made := reader.countedSearch(hasEmail("ada@example.org")); len(found.IDs) != 1 || made != (calls{}) {
			t.Errorf("got %v with %+v, want one person and no call", found.IDs, made)
		}
		if found := reader.search(hasEmail("gone@example.org")); len(found.IDs) != 0 || !found.Complete {
			t.Errorf("after an erasure: got %+v", found)
		}
		awaitSlowly(t, "the name has expired", func() bool {
			return len(reader.resolve([]string{expired.ID}, fields).Missing) == 1
		})

		rotate(t, s.node)
		s.awaitEpoch(2)
		if old := reader.node.RecordsBelow(2); old > 0 || reader.node.Records() == 0 {
			t.Errorf("the read replica has %d records, %d of them under the old key", reader.node.Records(), old)
		}
		if p := reader.resolveLocally(fields, kept); p.Subjects[kept.ID]["display_name"] != "Ada" {
			t.Errorf("after the rotation: got %+v", p)
		}
	})
}

func TestTheStatusListsReadReplicasApartFromVotersAndReportsNoProblem(t *testing.T) {
	if testing.Short() {
		t.Skip("long: four nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s, reader := newReaderCluster(t)
		name := reader.node.Name()
		status := reader.clusterHealth()
		shard := status.Shards[0]
		want := []sysapi.ReadReplicaStatus{{Node: name, Alive: true, Ready: true}}
		if shard.Role != "absent" || len(shard.Members) != 3 || shard.Tolerates != 1 || !slices.Equal(shard.ReadReplicas, want) {
			t.Errorf("got %+v", shard)
		}
		if report := status.Judge(); len(report.Problems) > 0 {
			t.Errorf("got %+v", report.Problems)
		}
		for _, n := range must[[]sysapi.Node](t)(s.node.Operators().Nodes(t.Context())) {
			if n.Name == name && (n.Replicas != 0 || n.ReadReplicas != 1) {
				t.Errorf("got %+v", n)
			}
		}
		err := s.node.Operators().Remove(t.Context(), "operator", name, false)
		if !errors.Is(err, cloakroom.ErrConflict) || !strings.Contains(err.Error(), "drain it first") {
			t.Errorf("the removal of a node with files of a shard: got %v", err)
		}
		s.kill(name)
		<-time.After(5 * time.Second)
		want = []sysapi.ReadReplicaStatus{{Node: name}}
		if shard := s.clusterHealth().Shards[0]; shard.Tolerates != 1 || !slices.Equal(shard.ReadReplicas, want) {
			t.Errorf("without its node: got %+v", shard)
		}
	})
}

func TestARestoreKeepsTheSettingButNoReadReplica(t *testing.T) {
	if testing.Short() {
		t.Skip("long: four nodes on disk, and a restore")
	}
	bubble(t, func(t *testing.T) {
		s, reader := newReaderCluster(t)
		d := s.deposit(withName("Ada"))
		r := s.restore(takeBackup(t, reader.node, full)).accept()
		view := r.node.DirectoryView()
		if !view.Settings.ReadReplicas || len(view.Shards[0].ReadReplicas) > 0 {
			t.Errorf("got %+v and %+v", view.Settings, view.Shards[0])
		}
		r.wantServed(true, d, "")
	})
}
