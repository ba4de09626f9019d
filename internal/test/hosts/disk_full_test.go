//go:build linux

package hosts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// vault is a cluster whose nodes have their folders on file systems of three kinds, and
// clients that work on it.
type vault struct {
	*Fleet
	t     *testing.T
	n1    *Node
	disks map[string]*medium
	kept  map[string][]string // the identities of each node's replicas
	clerk string
	load  *Load
	at    Tally
}

func newVault(t *testing.T) *vault {
	v := &vault{Fleet: newFleet(t, nil), t: t, disks: map[string]*medium{}, kept: map[string][]string{}}
	v.More = "audit: { file: audit-%s.log }" // on another disk: what can't be recorded is denied
	for name, kind := range map[string]string{"n1": "ext4", "n2": "xfs", "n3": "btrfs"} {
		v.disks[name] = v.Node(name).newMedium(t, kind)
	}
	v.n1 = v.Found("n1")
	v.Join(v.n1, "n2", "n3")
	v.AwaitSettled(3, time.Minute)
	for name := range v.disks {
		v.kept[name] = v.Node(name).identities(t)
	}
	v.clerk = v.Principal(v.n1, "worker", workerGrant...)
	v.load = v.Work(v.clerk, 4, 40*time.Millisecond, v.Serving)
	v.load.awaitRequests(t, 30)
	v.at = v.load.fine(t, "at rest", Tally{})
	return v
}

// goes has the clients make some requests.
func (v *vault) goes(during string) {
	v.t.Helper()
	v.load.awaitRequests(v.t, v.at.Asked+200)
	v.at = v.load.fine(v.t, during, v.at)
}

// sound waits until the cluster is whole again, by the same replicas as before.
func (v *vault) sound(after string) {
	v.t.Helper()
	took := v.AwaitSettled(3, time.Minute)
	for name := range v.disks {
		took += Await(v.t, time.Minute, func() error {
			if _, trouble, code := v.n1.As("operator", "nodes", "safe-to-stop", name); code != 0 {
				return fmt.Errorf("%s can't be spared: %s", name, trouble)
			}
			return nil
		})
	}
	v.t.Logf("%s: settled after %v", after, took.Round(time.Millisecond))
	for name, before := range v.kept {
		if now := v.Node(name).identities(v.t); !slices.Equal(now, before) {
			v.t.Errorf("%s: %s has the replicas %q, and had %q", after, name, now, before)
		}
	}
	v.at = v.load.Tally() // what it cost is not counted
}

// end checks everything that clients were told.
func (v *vault) end() {
	v.t.Helper()
	v.load.awaitRequests(v.t, v.at.Asked+50)
	v.load.fine(v.t, "in the end", v.at)
	tally := v.load.Stop()
	report(v.t, "wrong", append(tally.Wrong, v.load.Verify()...))
}

func (v *vault) leader() (name string) {
	v.t.Helper()
	Await(v.t, time.Minute, func() error {
		for _, n := range v.Serving() {
			if s, err := n.Sight(); err == nil && s.Directory.Leader != "" {
				name = s.Directory.Leader
				return nil
			}
		}
		return fmt.Errorf("nobody leads the directory")
	})
	return name
}

// One disk after the other is full to the last block, over quota, or fails. The others go
// on, and so does the node once there is room. No replica is given up.
func TestDisksOfEachKind(t *testing.T) {
	t.Parallel() // most of the time it waits
	v := newVault(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		d := v.disks[name]
		d.brim()
		v.goes(fmt.Sprintf("%s has %d bytes free on %s", name, d.Free(), d.kind))
		d.clear()
		v.sound(d.kind + " has room again")
	}
	v.disks["n3"].limit(t)
	v.goes("n3 is over its quota")
	v.disks["n3"].unlimit()
	v.sound("the quota is gone")
	v.leaderStops()
	v.allAreFull()
	v.breakDown("n1", "is read-only")
	v.breakDown("n2", "answers errors only")
	v.end()
}

// The node that leads the directory stops while another one's disk is full: the two that
// are left are needed to elect its successor. btrfs, which copies what is written over,
// has room for the vote as well.
func (v *vault) leaderStops() {
	v.t.Helper()
	d := v.disks["n3"]
	for v.leader() == "n3" {
		v.restart("n3")
	}
	d.brim()
	leader := v.leader()
	v.Node(leader).Process().Kill()
	begun := time.Now()
	for v.leader() == leader {
		if time.Since(begun) > 20*time.Second {
			v.t.Errorf("%s was killed beside a full btrfs, and nobody takes its place", leader)
			break
		}
		v.load.awaitRequests(v.t, v.load.Tally().Asked+1)
	}
	v.t.Logf("%s led and was killed beside a full btrfs: another one leads after %v", leader, time.Since(begun).Round(time.Millisecond))
	d.clear()
	v.Node(leader).Run("")
	v.sound("the leader is back, and btrfs has room")
}

// breakDown has the disk of a node fail until it is mounted again, which takes a restart.
func (v *vault) breakDown(name, how string) {
	v.t.Helper()
	d := v.disks[name]
	d.breakDown()
	v.goes(fmt.Sprintf("the %s of %s %s", d.kind, name, how))
	v.Node(name).Process().Kill()
	d.mountAgain()
	v.Node(name).Run("")
	v.sound(d.kind + " is mounted again")
}

func (v *vault) restart(name string) {
	v.t.Helper()
	v.Node(name).Process().Kill()
	v.Node(name).Run("")
	v.AwaitSettled(3, time.Minute)
}

// allAreFull leaves no room on any disk, and writes until nothing is taken any more.
func (v *vault) allAreFull() {
	v.t.Helper()
	for _, d := range v.disks {
		d.brim()
	}
	client := v.Client()
	defer client.CloseIdleConnections()
	person := `{"fields":{"display_name":"` + strings.Repeat("x", 200) + `"}}`
	batch := `{"subjects":[` + strings.Repeat(person+",", 499) + person + `]}`
	const most = 500 // what was set aside for logs before is less
	for taken := 0; ; taken++ {
		a := v.Node("n1").ask(client, v.clerk, "POST", "/v1/subjects/batch", batch)
		if !strings.Contains(string(a.body), `"version"`) {
			v.t.Logf("all disks are full: %d deposits were taken, and then %v", taken, a)
			break
		}
		if taken == most {
			v.t.Fatal("deposits are taken without end, with no room on any disk")
		}
	}
	for _, d := range v.disks {
		d.clear()
	}
	// Nodes ask each other for their room once a second, and refuse deposits until then.
	Await(v.t, time.Minute, func() error {
		a := v.Node("n1").ask(client, v.clerk, "POST", "/v1/subjects/batch", batch)
		if taken := strings.Count(string(a.body), `"version"`); taken < 500 {
			return fmt.Errorf("%d of 500 deposits are taken", taken)
		}
		return nil
	})
	v.load.awaitRequests(v.t, v.load.Tally().Asked+200) // a node that leads nothing must hear it too
	v.sound("all disks have room again")
}
