package health

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// healthyCluster returns a healthy cluster with one shard, as n1 sees it.
func healthyCluster(nodes, replication int) *Cluster {
	c := &Cluster{Stage: "ready", LeastRoom: 256 << 20}
	c.Node, c.Ready, c.Version, c.Recovery = "n1", true, "v1", "continuous"
	c.Checkup = &sysapi.Checkup{Replication: replication}
	c.Directory = sysapi.GroupStatus{Leader: "n1", Role: "leader", Majority: true}
	c.Shards = []sysapi.ShardStatus{{GroupStatus: c.Directory}}
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		c.Nodes = append(c.Nodes, sysapi.NodeStatus{Name: name, Alive: true, Condition: sysapi.Condition{DiskFree: 100 << 20}})
		c.List = append(c.List, sysapi.Node{Name: name, State: "member"})
		c.Checkup.Nodes = append(c.Checkup.Nodes, sysapi.NodeCheckup{Name: name, Answers: true})
		m := sysapi.MemberStatus{Node: name, State: "preparing", Alive: true}
		if i < replication {
			m.State = "voter"
			c.Shards[0].Members = append(c.Shards[0].Members, m)
		}
		c.Directory.Members = append(c.Directory.Members, m)
	}
	return c
}

// fiveVoters makes c a cluster whose directory has five voters, and should have so many.
func fiveVoters(c *Cluster, wanted int) {
	*c = *healthyCluster(5, 3)
	c.Directory.Members[3].State, c.Directory.Members[4].State, c.Checkup.DirectoryVoters = "voter", "voter", wanted
}

// check compares the codes with "PROBLEMS/WARNINGS", and looks each up in the docs.
func check(t *testing.T, what string, r Report, want string) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/health.md")
	if err != nil {
		t.Fatal(err)
	}
	codes := func(findings []Finding) string {
		var all []string
		for _, f := range findings {
			all = append(all, f.Code)
			if f.Action == "" || !strings.Contains(string(page), "`"+f.Code+"`") {
				t.Errorf("%s lacks an action, or its row in the docs", f.Code)
			}
		}
		return strings.Join(slices.Compact(all), " ")
	}
	if got := codes(r.Problems) + "/" + codes(r.Warnings); got != want || r.Well != (want[0] == '/') {
		t.Errorf("%s: got %q and well %v, want %q", what, got, r.Well, want)
	}
}

func TestEachClusterStateYieldsItsProblemAndWarningCodes(t *testing.T) {
	for _, tt := range []struct {
		what, want string
		change     func(*Cluster)
	}{
		{"three nodes", "/", func(*Cluster) {}},
		{"no room for a repair", "/capacity", func(c *Cluster) { c.Checkup.Shortage = &sysapi.Shortage{Bytes: 1, Action: "join"} }},
		{"no room for a third copy", "replicas-missing/", func(c *Cluster) { c.Checkup.Shortage = &sysapi.Shortage{Bytes: 1, Shards: []int{0}, Action: "join"} }},
		{"five nodes", "/", func(c *Cluster) { *c = *healthyCluster(5, 3) }},
		{"as many nodes as asked for", "/", func(c *Cluster) { c.MinNodes = 3 }},
		{"a node that has not joined yet", "nodes-missing/", func(c *Cluster) { c.MinNodes = 4 }},
		{"a draining node does not count", "nodes-missing/draining", func(c *Cluster) { c.MinNodes, c.List[0].Drain = 3, &sysapi.Drain{} }},
		{"five voters", "/", func(c *Cluster) { fiveVoters(c, 5) }},
		{"five voters, at the API port", "/", func(c *Cluster) { fiveVoters(c, 5); c.Checkup, c.Stage = nil, "" }},
		{"four of five voters", "replicas-missing/", func(c *Cluster) { fiveVoters(c, 5); c.Directory.Members[4].State = "preparing" }},
		{"two voters too many", "catching-up/", func(c *Cluster) { fiveVoters(c, 3) }},
		{"a replica that fails in a loop", "replica-stopped/", func(c *Cluster) {
			c.Checkup.Nodes[2].Behind, c.Nodes[2].Warnings = 1, []sysapi.Warning{{Kind: healthcode.ReplicaStopped.String(), Action: "repair"}}
		}},
		{"no election can succeed", "node-down replica-stopped/", func(c *Cluster) {
			c.Checkup.Nodes[1].Answers, c.Nodes[2].Warnings = false, []sysapi.Warning{{Kind: healthcode.ReplicaStopped.String(), Action: "repair"}}
			c.Shards[0].Leader = ""
		}},
		{"the last voter of a stopped shard", "shard-stopped/", func(c *Cluster) {
			c.Losses, c.Shards[0].Majority, c.Checkup.Nodes[0].Behind = []sysapi.Loss{{Stopped: true}}, false, 1
			c.Ready, c.Refusal, c.Checkup.Nodes[0].Refusal = false, "unavailable", "unavailable"
		}},
		{"two nodes", "/no-redundancy", func(c *Cluster) { *c = *healthyCluster(2, 3) }},
		{"two nodes, of which one votes", "/no-redundancy", func(c *Cluster) {
			*c = *healthyCluster(2, 3)
			c.Directory.Members[1].State, c.Shards[0].Members[1].State = "preparing", "preparing"
		}},
		{"one replica", "/no-redundancy", func(c *Cluster) { *c = *healthyCluster(3, 1) }},
		{"just killed", "node-down/", func(c *Cluster) { c.Checkup.Nodes[2].Answers = false }},
		{"started again", "starting/", func(c *Cluster) {
			c.Checkup.Nodes[2] = sysapi.NodeCheckup{Name: "n3", Stopped: true, Refusal: "starting"}
		}},
		{"stopping", "stopping/", func(c *Cluster) { c.Checkup.Nodes[2].Stopped = true }},
		{"not admitted", "node-waits/", func(c *Cluster) { c.List[2].Waits = true }},
		{"another's audit log", "audit-unavailable/", func(c *Cluster) {
			c.Checkup.Nodes[1].Refusal, c.Nodes[1].Warnings = "audit-unavailable", []sysapi.Warning{{Kind: healthcode.Audit.String()}}
		}},
		{"a broken link", "link-down/", func(c *Cluster) { c.Checkup.Nodes[1].Unheard = []string{"n3"} }},
		{"a closed port", "link-down/", func(c *Cluster) { c.Checkup.Nodes[2] = sysapi.NodeCheckup{Name: "n3", ClosedTo: []string{"n1"}} }},
		{"a node that can call nobody", "link-down/", func(c *Cluster) {
			c.Checkup.Nodes[1].Refusal, c.Checkup.Nodes[1].Unheard = "directory-stale", []string{"n1", "n3"}
		}},
		{"the last copy in memory", "disk-failed/", func(c *Cluster) {
			c.Shards[0].Majority, c.Nodes[0].MemoryLow, c.Nodes[0].MemoryFree = false, true, 2<<20
			c.Shards[0].Members[0].Alive, c.Shards[0].Members[2].Alive = false, false
			c.Nodes[0].Warnings, c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.DiskFailed.String()}}, []sysapi.Warning{{Kind: healthcode.MemoryFull.String()}}
		}},
		{"between two moves", "catching-up/", func(c *Cluster) { c.Checkup.Rebalancing = true }},
		{"a late voter", "catching-up/", func(c *Cluster) { c.Checkup.Nodes[1].Behind = 1 }},
		{"a new replica", "catching-up/", func(c *Cluster) { c.Shards[0].Members[2].State = "preparing" }},
		{"a replica of an old process", "catching-up/", func(c *Cluster) { c.Checkup, c.Shards[0].Members[2].Alive = nil, false }},
		{"a refusal at the API port", "cut-off/", func(c *Cluster) { c.Checkup, c.Ready, c.Refusal = nil, false, "directory-stale" }},
		{"two replicas", "replicas-missing/", func(c *Cluster) { c.Shards[0].Members = c.Shards[0].Members[:2] }},
		{"parked", "replica-stopped/", func(c *Cluster) { c.Shards[0].Role = "parked" }},
		{"an election", "no-leader/", func(c *Cluster) { c.Directory.Leader = "" }},
		{"no majority", "no-majority/", func(c *Cluster) { c.Shards[0].Majority = false }},
		{"a loss", "loss/", func(c *Cluster) { c.Losses = []sysapi.Loss{{}} }},
		{"a stopped shard", "shard-stopped/", func(c *Cluster) { c.Losses, c.Shards[0].Majority = []sysapi.Loss{{Stopped: true}}, false }},
		{"no byte left on one disk", "disk-full/", func(c *Cluster) { c.Nodes[1].DiskLow, c.Nodes[1].DiskFree = true, 0 }},
		{"one nearly full disk", "/disk-low", func(c *Cluster) { c.Nodes[0].DiskLow = true }},
		{"two full disks", "disk-full/", func(c *Cluster) { c.Nodes[0].DiskLow, c.Nodes[1].DiskLow = true, true }},
		{"two, without logs", "/disk-low memory-only", func(c *Cluster) { c.Nodes[0].DiskLow, c.Nodes[1].DiskLow, c.Recovery = true, true, "none" }},
		{"little memory", "/memory-low", func(c *Cluster) { c.Nodes[1].MemoryLow, c.Nodes[1].MemoryFree = true, 2<<20 }},
		{"79% full", "/", func(c *Cluster) { c.Nodes[1].MemoryFree, c.Nodes[1].MemoryRoom = 201, 1000 }},
		{"80% full", "/memory-filling", func(c *Cluster) { c.Nodes[1].MemoryFree, c.Nodes[1].MemoryRoom = 200, 1000 }},
		{"no memory", "memory-full/", func(c *Cluster) { c.Nodes[1].MemoryLow = true }},
		{"a refused write", "memory-full/", func(c *Cluster) {
			c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.MemoryFull.String(), Action: "raise the limit"}}
		}},
		{"an upgrade", "/mixed-versions", func(c *Cluster) { c.Nodes[1].Version = "v2" }},
		{"a ledger with room", "/", func(c *Cluster) { c.Ledger, c.LedgerLimit = 80, 100 }},
		{"a ledger that is nearly full", "/ledger", func(c *Cluster) { c.Ledger, c.LedgerLimit = 81, 100 }},
		{"clocks", "/clock", func(c *Cluster) { c.ClockSkew = true }},
		{"a node's own warnings", "/certificate audit", func(c *Cluster) {
			c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.Certificate.String(), Action: "renew"}, {Kind: healthcode.Audit.String(), Action: "repair"}}
		}},
		{"leftovers", "/draining unwiped", func(c *Cluster) { c.List[0].Drain, c.Unwiped = &sysapi.Drain{}, []string{"n9"} }},
	} {
		c := healthyCluster(3, 3)
		tt.change(c)
		check(t, tt.what, c.Judge(), tt.want)
	}
}

func TestAnIndexThatIsBeingBuiltIsAProblemOnlyForAWait(t *testing.T) {
	c := healthyCluster(3, 3)
	c.Checkup.Nodes[1].Indexing = &sysapi.IndexProgress{Shards: 2}
	check(t, "without --wait", c.Judge(), "/search-index")
	c.NeedsIndexes = true
	check(t, "with --wait", c.Judge(), "catching-up/")
}

func TestFindingsNameTheRightNextStep(t *testing.T) {
	for want, change := range map[string]func(*Cluster){
		"do not wipe the disk that n3 uses now": func(c *Cluster) { c.Unwiped = []string{"n3"} },
		"the disk of the removed node n9":       func(c *Cluster) { c.Unwiped = []string{"n9"} },
		"does not resolve on n1":                func(c *Cluster) { c.Checkup.Nodes[2] = sysapi.NodeCheckup{Name: "n3", Unresolved: true} },
		"a custodian must now run":              func(c *Cluster) { c.List[2].AsksFrom, c.List[2].MoveNeeds = "n3:8202", "custodian" },
	} {
		c := healthyCluster(3, 3)
		if change(c); !strings.Contains(fmt.Sprint(c.Judge()), want) {
			t.Errorf("no %q in %v", want, c.Judge())
		}
	}
	alone := fmt.Sprint(OfNode(&sysapi.Public{Node: "n3", Stage: "starting", Reason: "it has not reached n1, n2"}, ""))
	if !strings.Contains(alone, "n1, n2") || !strings.Contains(alone, "cloakroom recover") {
		t.Error(alone)
	}
}

func TestNoWipeOrAcceptLossIsAdvisedWhileAFolderMayHoldTheLastCopy(t *testing.T) {
	for what, change := range map[string]func(*Cluster){
		"a stopped shard":              func(c *Cluster) { c.Losses = []sysapi.Loss{{Stopped: true}} },
		"beside one that has a loss":   func(c *Cluster) { c.Losses = []sysapi.Loss{{Stopped: true}, {Shard: 1}} },
		"a shard without a majority":   func(c *Cluster) { c.Shards[0].Majority = false },
		"a directory with no majority": func(c *Cluster) { c.Directory.Majority = false },
	} {
		c := healthyCluster(3, 3)
		c.Unwiped = []string{"n3", "n9"}
		change(c)
		if said := fmt.Sprint(c.Judge()); strings.Contains(said, "wipe it") || strings.Contains(said, "wipe the") || strings.Contains(said, "accept-loss") {
			t.Errorf("%s: %s", what, said)
		}
	}
}

func TestEachStageOfANodeYieldsItsProblemCode(t *testing.T) {
	for stage, want := range map[string]string{"joining": "starting/", "pending": "node-waits/", "sealed": "sealed/", "starting": "starting/", "removed": "removed/", "ready": "not-ready/"} {
		check(t, stage, OfNode(&sysapi.Public{Stage: stage, Sealed: stage == "sealed" || stage == "pending"}, ""), want)
	}
	check(t, "no directory", OfNode(&sysapi.Public{Stage: "starting", Reason: sysapi.NoDirectory}, ""), "directory-lost/")
	check(t, "stopping", OfNode(&sysapi.Public{Stage: "ready"}, "starting"), "stopping/")
	check(t, "serving", OfNode(&sysapi.Public{Stage: "ready", Ready: true}, ""), "/")
}

func TestAStatusThatMayBeOldIsNotCertain(t *testing.T) {
	api := healthyCluster(3, 3)
	api.Checkup = nil
	if api.Certain() || !healthyCluster(2, 1).Certain() {
		t.Error("only a checkup makes the status of several nodes certain")
	}
}

func TestWaitingIsAdvisedOnlyIfItCanHelp(t *testing.T) {
	dead := func(c *Cluster) { c.Checkup.Nodes[1].Missed = true }
	for _, tt := range []struct {
		nodes, replication int
		change             func(*Cluster)
		want               string
	}{
		{1, 3, nil, "Join more nodes"},
		{2, 3, func(c *Cluster) { c.Recovery = "none" }, "subjects are lost"},
		{1, 1, nil, "Join another node"},
		{3, 1, nil, "nodes drain n1"},
		{3, 1, func(c *Cluster) { c.List[0].Drain = &sysapi.Drain{} }, ""},
		{3, 3, func(c *Cluster) { c.Nodes[1].Alive = false }, ""}, // it may be restarting
		{3, 3, dead, "needs n2"},
		{3, 3, func(c *Cluster) { c.List[2].Waits = true }, "needs n3"},
		{4, 3, dead, ""}, // n4 gets its replicas
		{5, 3, func(c *Cluster) { dead(c); c.Checkup.Nodes[2].Missed = true }, "needs n2 and n3"},
		{3, 3, func(c *Cluster) { c.Losses = []sysapi.Loss{{Stopped: true}} }, "has stopped"},
	} {
		c := healthyCluster(tt.nodes, tt.replication)
		if tt.change != nil {
			tt.change(c)
		}
		if got := c.Obstacle("n1"); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%d nodes, replication %d: got %q, want %q", tt.nodes, tt.replication, got, tt.want)
		}
	}
}

func TestAReplicaWithoutAVoteCanBeTheLastCopy(t *testing.T) {
	c := healthyCluster(2, 3)
	c.Shards[0].Majority, c.Shards[0].Members[1].State = false, "preparing"
	c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.DiskFailed.String()}}
	if got := fmt.Sprint(c.Judge().Problems); !strings.Contains(got, "keep n2 running") {
		t.Errorf("got %s", got)
	}
}

func TestLowMemoryAdviceIsToWaitIfCompactionCanReclaimIt(t *testing.T) {
	c := healthyCluster(3, 3)
	for i, free := range []int64{0, 2 << 20, 15 << 20} {
		c.Nodes[i].Condition = sysapi.Condition{MemoryFree: free, MemoryLow: i < 2, MemoryRoom: 100 << 20, MemoryReclaimable: 50 << 20}
	}
	r := c.Judge()
	check(t, "compaction", r, "memory-full/memory-low memory-filling")
	for _, f := range slices.Concat(r.Problems, r.Warnings) {
		if f.Action != sysapi.AwaitCompaction {
			t.Error(f)
		}
	}
}

func TestAShardThatRefusesWritesIsAProblemUnlessAnotherExplainsThat(t *testing.T) {
	c := healthyCluster(3, 3)
	c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.WritesRefused.String(), Action: "read the log"}}
	check(t, "with a majority", c.Judge(), "writes-refused/")
	c.Shards[0].Majority = false
	check(t, "without one", c.Judge(), "no-majority/")
}
