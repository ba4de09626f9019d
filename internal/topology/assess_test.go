package topology

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
)

// parse builds a cluster of replication 3. nodes is a list such as "a b:down,absent c:removed". Each group, the directory
// first, is a list such as "a* b:leaving c:lost", in which the star marks the leader.
func parse(nodes string, groups ...string) *Cluster {
	c := &Cluster{Replication: 3, DefersSecondVote: true}
	for _, word := range strings.Fields(nodes) {
		name, marks, _ := strings.Cut(word, ":")
		has := func(mark string) bool { return strings.Contains(marks, mark) }
		n := &Node{Name: name, Down: has("down"), Absent: has("absent"), DiskFailed: has("disk"), Slow: has("slow")}
		switch {
		case has("removed"):
			n.State = Removed
		case has("joining"):
			n.State = Joining
		case has("draining"):
			n.Drain = DrainAll
		case has("leaders"):
			n.Drain = DrainLeaders
		}
		c.Nodes = append(c.Nodes, n)
	}
	c.DirectoryVoters = c.Wanted()
	for id, text := range groups {
		g := Group{ID: directory.GroupID(id), Stopped: strings.Contains(text, "!stopped"), NoRoom: strings.Contains(text, "!full")}
		replicas, _, _ := strings.Cut(text, "!")
		for _, word := range strings.Fields(replicas) {
			name, marks, _ := strings.Cut(word, ":")
			name, leads := strings.CutSuffix(name, "*")
			if leads {
				g.Leader = name
			}
			if marks == "read" {
				g.Readers = append(g.Readers, name)
				continue
			}
			r := Replica{Node: c.Node(name), State: directory.Voter, Lost: strings.Contains(marks, "lost"), Behind: strings.Contains(marks, "behind")}
			for _, state := range []directory.ReplicaState{directory.Preparing, directory.Leaving} {
				if strings.Contains(marks, string(state)) {
					r.State = state
				}
			}
			g.Replicas = append(g.Replicas, r)
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

var actionNames = map[Action]string{
	KeepRunning: "keep-running", RestoreShard: "restore-shard", StartOthers: "start-others", StartNode: "start-node",
	JoinAndDrain: "join-and-drain", DrainNode: "drain", JoinNodes: "join", AddRoom: "add-room",
}

// describe lists the fields of a that are not zero, apart from CoVoters. Groups are numbers, and the directory is 0.
func describe(a Assessment) string {
	var parts []string
	value := reflect.ValueOf(a)
	for i := range value.NumField() {
		name, field := value.Type().Field(i).Name, value.Field(i)
		if field.IsZero() || name == "CoVoters" {
			continue
		}
		switch v := field.Interface().(type) {
		case []directory.GroupID:
			parts = append(parts, fmt.Sprintf("%s%d", name, v))
		case []Blocker:
			for _, b := range v {
				parts = append(parts, fmt.Sprintf("Blocker[%d:%d/%d%s]", b.Group, b.Left.Working, b.Left.Voters, b.Behind))
			}
		case bool:
			parts = append(parts, name)
		case Action:
			parts = append(parts, "Next="+actionNames[v])
		default:
			parts = append(parts, fmt.Sprint(name, v))
		}
	}
	return strings.Join(parts, " ")
}

func TestAssessReportsGroupHealthWhatBlocksANodeStopAndTheNextStep(t *testing.T) {
	for _, tt := range []struct {
		what, nodes, directory, shard string
		want                          string // about the node a
	}{
		{"three nodes", "a b c", "a b* c", "a b* c", "Unplaced[0 1]"},
		{"four nodes", "a b c d", "a* b c d:preparing", "a* b c", "Leads[0 1] MovableLeads[0 1]"},
		{"one node", "a", "a*", "a*", "Blocker[0:0/1] Blocker[1:0/1] Leads[0 1] Unplaced[0 1] Next=join"},
		{"the voter of two nodes", "a b", "a* b:preparing", "a* b:preparing", "Blocker[0:0/1] Blocker[1:0/1] Leads[0 1] Unplaced[0 1] Next=join"},
		{"the second of two nodes", "a b", "b* a:preparing", "b* a:preparing", "Unplaced[1] Next=join"},
		{"its failed disk has no vote", "a:disk b:down", "b a:preparing", "b a:preparing", "NoMajority[0 1] Incomplete[0 1] LastCopy Unplaced[1] Start[b] Next=keep-running"},

		{"another is restarting", "a b:down c", "a b c*", "a b c*", "Incomplete[0 1] Blocker[0:1/3] Blocker[1:1/3] Unplaced[0 1]"},
		{"another is dead", "a b:down,absent c", "a b c*", "a b c*", "Incomplete[0 1] Blocker[0:1/3] Blocker[1:1/3] Unplaced[0 1] Absent[b] Next=start-others"},
		{"a spare node replaces it", "a b:down,absent c d", "a c* d", "a b c*", "Incomplete[1] Repairing[1] Blocker[1:1/3] Unplaced[0] Absent[b]"},
		{"a drained node does not", "a b:down,absent c d:draining", "a b c*", "a b c*", "Incomplete[0 1] Blocker[0:1/3] Blocker[1:1/3] Unplaced[0 1] Absent[b] Next=start-others"},
		{"nor does one that is joining", "a b:down c d:joining", "a b c*", "a b c*", "Incomplete[0 1] Blocker[0:1/3] Blocker[1:1/3] Unplaced[0 1]"},
		{"another lags", "a b c", "a b c*", "a b:behind c*", "Incomplete[1] Repairing[1] Blocker[1:1/3b] Unplaced[0 1]"},
		{"another is slow", "a b:slow c", "a b c*", "a b c*", "NeedsSlow[b] Unplaced[0 1]"},
		{"no room for a third replica", "a b c d", "b* c d", "a b* !full", "Missing[1] Incomplete[1] Repairing[1] Blocker[1:1/2] Unplaced[1] Next=add-room"},

		{"a replica is added", "a b c d", "b* c d", "a b* c d:preparing", "Moving[1]"},
		{"it has got its vote", "a b c d", "b* c d", "a b* c d", "Surplus[1]"},
		{"another is leaving", "a b c d", "b* c d", "a b* c:leaving d", "Moving[1] Blocker[1:2/4]"},
		{"a log is lost", "a b c d", "b* c d", "a:lost b* c", "Incomplete[1] Surplus[1] Repairing[1]"},

		{"it has a read replica", "a b c d", "b* c d", "a:read b* c d", ""},
		{"a read replica is down", "a b c d e:down", "a b* c", "a b* c e:read", ""},
		{"a stopped shard keeps its read replica", "a b c d", "b* c d", "a:read b e:leaving f:leaving !stopped",
			"NoMajority[1] Missing[1] Incomplete[1] Moving[1] Stuck Rejoin[e f] Next=restore-shard"},

		{"only a slow node can lead", "a:leaders b:leaders c:slow", "a* b c", "a b* c", "NeedsSlow[c] Leads[0] MovableLeads[0] Unplaced[0 1]"},
		{"nobody else can lead", "a:leaders b:leaders c:down", "a* b c", "a* b c", "Incomplete[0 1] Blocker[0:1/3] Blocker[1:1/3] Leads[0 1] Unplaced[0 1]"},
		{"a node without a vote cannot lead", "a:leaders b:draining c:leaders d", "d* b c", "a* b c d:preparing", "Moving[1] Leads[1] Unplaced[1]"},

		{"two voters are down", "a b c d:down e:down", "a b* c", "a d e", "NoMajority[1] Incomplete[1] Blocker[1:0/3] Unplaced[0] Start[d e]"},
		{"for long", "a b c d:down,absent e:down,absent", "a b* c", "a d e", "NoMajority[1] Incomplete[1] Blocker[1:0/3] Unplaced[0] Stuck Start[d e] Absent[d e] Next=start-others"},
		{"one of them is removed", "a b c d:removed e:down", "b* c a", "a d:leaving e", "NoMajority[1] Missing[1] Incomplete[1] Moving[1] Blocker[1:0/3] Unplaced[0] Start[e] Rejoin[d]"},
		{"both are removed", "a b c", "b* c a", "a d:leaving e:leaving !stopped",
			"NoMajority[1] Missing[1] Incomplete[1] Moving[1] Blocker[1:0/3] Unplaced[0 1] Stuck Rejoin[d e] Next=restore-shard"},
		{"the log of one is lost", "a b c", "b* c a", "a d:leaving,lost e:leaving !stopped",
			"NoMajority[1] Missing[1] Incomplete[1] Moving[1] Blocker[1:0/3] Unplaced[0 1] Stuck Rejoin[e] Next=restore-shard"},
		{"a return is not enough", "a b c", "b* c a", "a:lost d:leaving,lost e:leaving !stopped", "NoMajority[1] Missing[1] Incomplete[1] Moving[1] Surplus[1] Unplaced[0 1] Stuck Next=restore-shard"},
		{"it needs the one that has joined again", "a b c d e:down", "b* c d", "a:leaving d* e", "Missing[1] Incomplete[1] Moving[1] Repairing[1] Blocker[1:1/3]"},
		{"and does without the other", "a:down b c d e", "b* c d", "a d* e:leaving", "Missing[1] Incomplete[1] Moving[1] Repairing[1]"},
		{"one has joined again", "a b c d", "b* c a", "a d:leaving e:leaving !stopped",
			"NoMajority[1] MayElect[1] Missing[1] Incomplete[1] Moving[1] Repairing[1] Blocker[1:0/3] Stuck Rejoin[e] Next=restore-shard"},
	} {
		if got := describe(Assess(parse(tt.nodes, tt.directory, tt.shard), "a")); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.what, got, tt.want)
		}
	}
}

func TestAssessNamesTheNextStepBeforeStoppingTheOnlyReplica(t *testing.T) {
	for nodes, want := range map[string]Action{
		"a":               JoinAndDrain,
		"a b:draining":    JoinAndDrain,
		"a b":             DrainNode,
		"a:draining b":    Wait,
		"a:down,absent b": StartNode,
	} {
		c := parse(nodes, "a*", "a*")
		c.Replication, c.DirectoryVoters = 1, 1
		if got := Assess(c, "a").Next; got != want {
			t.Errorf("%s: got %q, want %q", nodes, actionNames[got], actionNames[want])
		}
	}
}

func TestVotesAndCoVotersExcludePreparingAndLeavingReplicas(t *testing.T) {
	c := parse("a b:down c:leaders dead:down drained:draining new joining:joining removed:removed",
		"a* b c dead:preparing drained:preparing new:preparing", "a* b c new:preparing joining:leaving removed:leaving")
	var voting []string
	for _, n := range c.Nodes {
		if c.Votes(n.Name) {
			voting = append(voting, n.Name)
		}
	}
	if got := fmt.Sprint(voting, Assess(c, "a").CoVoters); got != "[a b c] [b c]" {
		t.Errorf("got %s", got)
	}
}
