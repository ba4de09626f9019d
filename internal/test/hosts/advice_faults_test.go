//go:build linux

package hosts

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestAdviceAfterARecoveryOfFiveNodes(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	all := []string{"n1", "n2", "n3", "n4", "n5"}
	n1 := f.startCluster(4, all...)
	served := f.depositPeople(n1, 24)
	Await(t, defaultTimeout, func() error { return n1.Balanced(all...) })
	n1.awaitHealthy()
	for _, name := range all[1:] {
		f.Node(name).Process().Kill()
	}
	if printed := n1.recover("--gone", strings.Join(all[1:], ",")); strings.Contains(printed, "accept-loss") {
		t.Errorf("shards are still stopped, and recover says:\n%s", printed)
	}
	n1.followStanding("keep it until every shard has all its replicas", func(string) {
		n1.wantNoFinding("wipe it", "wipe each", "accept-loss")
		if _, stderr, _ := n1.As("operator", "shards", "accept-loss"); !strings.Contains(stderr, "may hold the last copy") {
			t.Errorf("accept-loss does not warn:\n%s", stderr)
		}
		n1.followStanding("see to the stopped shards first", func(string) {
			n1.follow("run it with --from for each old folder of ", func(string) {
				for _, name := range all[1:] {
					if _, printed := n1.findings(); strings.Contains(printed, "shard-stopped") {
						n1.recover("--from", f.Node(name).Data())
					}
				}
			})
		})
		n1.follow("restore what you can (docs/operate/recovery.md)", func(action string) { n1.runAdvice(action, "--yes") })
		served(n1)
	})

	// The node used to spend its token, exit, and stay listed as a member.
	n2, token := f.Node("n2"), f.JoinToken(n1, "n2")
	n2.Start(token)
	n2.followExit("Move its folder away, and keep it until", func() {
		n1.Do("operator", "health")
		must(t, os.Rename(n2.Data(), n2.Data()+".old"))
		n2.Start(token)
	})
	n1.awaitHealthy()
	served(n2)
}

// rolesInFirstShard returns a node that has a replica of shard 0, the two others that have one, and a node that has none.
func (f *Fleet) rolesInFirstShard(at *Node) (last *Node, others []string, spare *Node) {
	sight, err := at.Groups()
	must(f.t, err)
	var holders []string
	for _, m := range sight.Shards[0].Members {
		holders = append(holders, m.Node)
	}
	spares := slices.DeleteFunc(f.Names(), func(name string) bool { return slices.Contains(holders, name) })
	return f.Node(holders[0]), holders[1:], f.Node(spares[0])
}

// killNeeded kills two nodes that shard 0 needs, and waits until `health` at n says so.
func (n *Node) killNeeded(names []string) {
	for _, name := range names {
		n.fleet.Node(name).Process().Kill()
	}
	n.awaitOutput("a shard needs it", "health")
	n.wantNoFinding("--dead")
}

// removeNeeded removes dead nodes that shard 0 needs, as a clean-up job would.
func (n *Node) removeNeeded(names ...string) {
	for _, name := range names {
		Await(n.fleet.t, defaultTimeout, func() error { // each removal needs the directory
			_, stderr, code := n.As("operator", "nodes", "remove", name, "--dead")
			if code != 0 || !strings.Contains(stderr, "shard 0 has no majority") {
				return fmt.Errorf("exit code %d: %s", code, stderr)
			}
			return nil
		})
	}
}

func TestAdviceWhenTwoOfFiveNodesDie(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1", "n2", "n3", "n4", "n5")
	served := f.depositPeople(n1, 3)
	n1.awaitOutput("tolerates the loss of 2 nodes", "status")
	last, gone, spare := f.rolesInFirstShard(n1)

	last.Do("operator", "settings", "set", "cluster.dead_after", "5s")
	spare.Process().Kill()
	last.follow("the cluster makes them once enough nodes run", func(string) { spare.Run("") })
	last.awaitHealthy()

	spare.killNeeded(gone)
	spare.removeNeeded(gone...)
	spare.followStanding("; only if no node can come back, ", func(string) {
		spare.followToStop(last.Name, " has stopped. First do what `cloakroom health` says.", func() {
			if printed := spare.recover(); !strings.Contains(printed, "join those nodes again instead") {
				t.Errorf("the plan does not name the way that loses nothing:\n%s", printed)
			}
		})
	})
	spare.follow("restore what you can (docs/operate/recovery.md)", func(action string) { spare.runAdvice(action, "--yes") })
	spare.awaitHealthy()
	served(spare)
}

func TestAdviceAfterTheRemovalOfNodesThatAShardNeeds(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1", "n2", "n3", "n4", "n5")
	served := f.depositPeople(n1, 3)
	n1.awaitOutput("tolerates the loss of 2 nodes", "status")

	_, gone, spare := f.rolesInFirstShard(n1)
	rejoin := func(name string) { f.Node(name).Start(f.JoinToken(spare, name)) }
	spare.killNeeded(gone)
	spare.removeNeeded(gone[0])
	spare.follow("; only if no node can come back, see", func(string) { rejoin(gone[0]) })
	served(spare)
	spare.follow("start it; if it is gone for good", func(action string) { spare.runAdvice(action) })
	spare.awaitHealthy()
	rejoin(gone[1])
	spare.awaitOutput("tolerates the loss of 2 nodes", "status")
	spare.awaitHealthy()

	_, gone, spare = f.rolesInFirstShard(spare)
	spare.killNeeded(gone)
	spare.removeNeeded(gone...)
	spare.follow("again, which loses nothing: start a removed node with its old folder", func(string) {
		spare.wantNoFinding("for good", "wipe it", "wipe each")
		rejoin(gone[0])
		rejoin(gone[1])
	})
	spare.awaitHealthy()
	served(spare)
}

func TestAdviceForACutLinkADownNodeAndAnUnfinishedUpgrade(t *testing.T) {
	t.Parallel()
	needsAdvice(t)
	network := NewNetwork(t)
	f := newFleet(t, network)
	n1 := f.startCluster(1, "n1", "n2", "n3")
	network.Cut("n2", "n3")
	n1.follow("if this lasts, check the network between their cluster ports", func(string) { network.Heal("n2", "n3") })
	n1.awaitHealthy()

	f.Node("n3").Process().Kill()
	n1.followToStop("n2", " first, or a replacement.", func() { f.Node("n3").Run("") })

	f.Program = program(t, "v0.0.0-next")
	upgrade := func(names ...string) {
		for _, name := range names {
			n1.Do("operator", "nodes", "safe-to-stop", name, "--wait")
			f.Node(name).stop()
			f.Node(name).Run("")
		}
	}
	upgrade("n2")
	n1.follow("finish the upgrade", func(string) { upgrade("n3", "n1") })
}

func TestAdviceForAClosedPort(t *testing.T) {
	t.Parallel()
	needsAdvice(t)
	network := NewNetwork(t)
	f := newFleet(t, network)
	n1 := f.startCluster(4, "n1", "n2", "n3")
	served := f.depositPeople(n1, 24)
	Await(t, defaultTimeout, func() error { return n1.Balanced("n1", "n2", "n3") })
	open := network.ClosePort("n3")
	n1.follow("open that port in the firewalls between them", func(string) {
		for _, name := range f.Names() {
			f.Node(name).awaitOutput("cannot connect to its cluster port "+f.Node("n3").Place.Address(Cluster), "health")
		}
		served(n1)
		served(f.Node("n2"))
		n1.awaitOutput("n3 runs, but its cluster port is closed", "nodes", "safe-to-stop", "n2")
		open()
	})
	n1.awaitHealthy()

	open = network.ClosePort("n4") // before it has the keys
	f.Node("n4").Start(f.JoinToken(n1, "n4"))
	n1.follow("open that port in the firewalls between them", func(string) { open() })
	n1.awaitHealthy()
}

func TestAdviceForTheOnlyHolderOfAShard(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Shards = 2
	f.Node("n1").editConfig("shards: 2", "shards: 2, replication: 1")
	n1 := f.Bootstrap("n1")
	served := f.depositPeople(n1, 8)
	f.Join(n1, "n2")
	Await(t, defaultTimeout, func() error { return n1.Balanced("n1", "n2") })
	n1.awaitHealthy()
	f.Node("n2").Process().Kill()
	n1.followToStop("n2", " has its shards: start it again.", func() {
		f.Node("n2").Run("")
		served(n1)
		n1.Do("operator", "nodes", "drain", "n2")
	})
}

func TestAdviceForAFrozenOrFullDiskRestoresHealth(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Shards = 1
	f.ExtraConfig = "audit: { file: audit-%s.log }" // on another disk, because a request that cannot be audited is denied
	disk := f.Node("n3").NewDisk()
	n1 := f.startCluster(1, "n1", "n2", "n3")
	token := f.Principal(n1, "worker", workerGrant...)

	disk.Freeze()
	n1.follow("the other nodes have all data but its audit log; repair the disk", func(string) {
		if list := n1.Do("operator", "shards", "list"); strings.Count(list, "n3 (disk failed)") != 2 || strings.Contains(list, "one node") {
			t.Errorf("replicas on the frozen disk count:\n%s", list)
		}
		if out, _, code := n1.As("operator", "nodes", "safe-to-stop", "n2"); code != 3 {
			t.Errorf("exit code %d: %s", code, out)
		}
		n1.awaitBatch(token, 1, 200)
		disk.Thaw()
	})
	n1.awaitHealthy()

	disk.Fill()
	n1.follow("make room in its node.data", func(string) { disk.Empty() })
	n1.awaitHealthy()
}
