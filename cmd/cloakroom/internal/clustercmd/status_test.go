package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom/client"
)

func TestStatusOverviewShowsNodeShardDiskAndClockProblems(t *testing.T) {
	rows, err := overview([]byte(`{"ready":true,"subjects":3,"node":"n1",
		"nodes":[{"name":"n1","alive":true,"disk_free":5368709120},{"name":"n2","alive":false},{"name":"n3","alive":true,"disk_free":104857600,"disk_low":true,"memory_low":true}],
		"arena":{"limit":6291456,"deposits":5242880},"clock_skew":true,"directory":{"leader":"n2","majority":true,"tolerates":1},
		"shards":[{"leading":true,"majority":true,"leader":"n1","role":"leader","tolerates":1},{"leader":"n2","majority":true,"parked":"disk"},
			{"role":"follower","majority":true},{"leader":"n2","majority":true,"role":"catching-up","lag":7}],
		"memory":{"backend":"secretmem","locked":{"keys":1024,"pool":1048576},"hardening":[{"name":"swap","ok":false,"detail":"swap is on"}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprint(rows)
	for _, want := range []string{"ready yes", "[not heard of n2]", "subjects 3", "4, 1 led here, tolerated losses not known during an election",
		"shard 1 stopped here: disk; shard 2 has no leader; shard 3 is catching up here, 7 entries behind", "nodes n1 (this one), n2 (not heard of)", "of 5.0 MiB used",
		"disk 5.0 GiB free in the folder of this node", "nearly full the disk of n3, 100.0 MiB free", "nearly full the record memory of n3",
		"directory led by n2, tolerates the loss of one node", "clocks no majority", "1.0 MiB locked", "swap does not hold"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if _, err := overview([]byte(`{"ready":`)); err == nil {
		t.Error("a torn document is taken")
	}
}

// A group without a majority answers nothing, which is worse than "tolerates no loss".
func TestStatusShowsALostMajority(t *testing.T) {
	document := []byte(`{"node":"n1","directory":{"role":"follower","majority":false,"tolerates":0},
		"shards":[{"role":"follower","majority":false,"tolerates":0},{"leader":"n1","majority":true,"tolerates":0},{"majority":true}]}`)
	rows, err := overview(document)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprint(rows)
	for _, want := range []string{"directory led by nobody, has no majority: answers nothing", "3, 0 led here; shard 0 has no majority: answers nothing; shard 2 has no leader"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if rows, err = shardRows(document); err != nil || rows[1][3] != "no majority" || rows[3][3] != "no node" || rows[4][3] != "not known" {
		t.Errorf("shards list: %v %v", rows, err)
	}
}

func TestStatusSaysOnlyWhatTheNodeKnows(t *testing.T) {
	rows, err := overview([]byte(`{"node":"n1","shards":[{"majority":true}],"losses":[{"shard":0,"had":2998,"kept":2999}]}`))
	if text := fmt.Sprint(rows); err != nil || !strings.Contains(text, "a copy with 2999 subjects") || strings.Contains(text, "2998") {
		t.Errorf("a copy that is newer than the last count: %s, %v", text, err)
	}
	some := []byte(`{"node":"n1","subjects":7,"shards":[{"role":"absent"},{"role":"leader","subjects":7}]}`)
	if rows, err = overview(some); err != nil || !strings.Contains(fmt.Sprint(rows), "7, and 0 erased, in the 1 of 2 shards that this node holds") {
		t.Errorf("a node without every shard: %v, %v", rows, err)
	}
	if rows, err = shardRows(some); err != nil || rows[2][5] != "not known here" || rows[3][5] != "7" {
		t.Errorf("shards list on that node: %v, %v", rows, err)
	}
	silent := &client.Public{Seal: &client.Seal{Nodes: []client.SealedNode{{Name: "n2", Reason: client.NotReached}}}}
	if text := fmt.Sprint(publicRows(silent)); !strings.Contains(text, "not known to be sealed n2") {
		t.Errorf("a node that does not answer: %s", text)
	}
}

func TestStatusGroupsItsRowsWithTheMostUrgentFirst(t *testing.T) {
	rows, err := overview([]byte(`{"node":"n1","clock_skew":true,"directory":{"majority":true},"shards":[],
		"nodes":[{"name":"n1","disk_free":1,"disk_low":true},{"name":"n2"},{"name":"n3","alive":true}]}`))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := printRows(&out, rows); err != nil {
		t.Fatal(err)
	}
	var got [][]string
	for group := range strings.SplitSeq(out.String(), "\n\n") {
		var labels []string
		for line := range strings.Lines(group) {
			label, _, _ := strings.Cut(line, "  ")
			labels = append(labels, label)
		}
		got = append(got, labels)
	}
	want := [][]string{
		{"ready", "not heard of", "nearly full", "clocks", "health"},
		{"nodes", "directory", "shards", "recovery"},
		{"subjects", "schema epoch"},
		{"record memory", "request buffers", "disk"},
		{"keys and buffers", "register erasure"},
		{"version", "cluster"},
	}
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}
