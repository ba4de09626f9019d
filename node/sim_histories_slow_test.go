package node_test

import (
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/test/history"
	"cloakroom/node"
)

// slowBudget is the hourly budget of the reader in these histories.
const slowBudget = 20

// slowCluster is three nodes on machines that can become slow.
type slowCluster struct {
	*testCluster
	machines map[string]*slowMachine
	people   []string // twice slowBudget
}

// These are the histories of TestHistories, with slowness in place of crashes. Reads must also go on, a budget must
// hold, and the warning must end with its cause. HISTORIES runs a hundredth as many of each, on the real clock and TCP.
func TestHistoriesOfSlowNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a node must be steady for a while before its warning ends")
	}
	many, _ := strconv.Atoi(os.Getenv("HISTORIES"))
	rounds := 1 + many/100
	slowDisks := func(delay time.Duration, names ...string) func(*testing.T) {
		return func(t *testing.T) {
			s := newSlowCluster(t)
			s.setFsync(delay, names)
			follow(t, s.node, "give that disk more IOPS", func() {
				s.checkHistories(rounds)
				s.setFsync(0, names)
			})
			s.awaitLeadOf("n1")
		}
	}
	for name, test := range map[string]func(*testing.T){
		"one disk":  slowDisks(time.Second, "n1"),
		"all disks": slowDisks(500*time.Millisecond, "n1", "n2", "n3"),
		"a node that stutters": func(t *testing.T) {
			s := newSlowCluster(t)
			s.machines["n1"].stutters.Store(true)
			follow(t, s.node, "check that machine's load, swap", func() {
				s.checkHistories(rounds)
				s.machines["n1"].stutters.Store(false)
				<-time.After(time.Minute) // half of the time for which the node must be steady
			})
			s.awaitLeadOf("n1")
		},
	} {
		if many > 0 {
			t.Run(name, test)
		} else {
			runBubble(t, name, test)
		}
	}
}

func newSlowCluster(t *testing.T) *slowCluster {
	s := &slowCluster{machines: map[string]*slowMachine{}}
	s.testCluster = newCluster(t, options{nodes: 3, shards: 3, disk: "continuous", config: func(cfg *node.Config) {
		s.machines[cfg.Name] = &slowMachine{FS: disk.OS()}
		cfg.FS = s.machines[cfg.Name]
	}})
	s.must(s.node.Declare(t.Context(), nil, with(node.Config{}, withReception(slowBudget)).Principals))
	for range 2 * slowBudget {
		s.people = append(s.people, s.deposit(withName("Ada")).ID)
	}
	s.awaitLeadOf("n2")
	s.awaitLeadOf("n3")
	return s
}

func (s *slowCluster) setFsync(delay time.Duration, names []string) {
	for _, name := range names {
		s.machines[name].fsync.Store(int64(delay))
	}
}

func (s *slowCluster) awaitLeadOf(name string) {
	awaitSlowly(s.t, name+" leads a group", func() bool {
		status := s.clusterHealth()
		for _, shard := range status.Shards {
			if shard.Leader == name {
				return true
			}
		}
		return status.Directory.Leader == name
	})
}

func (s *slowCluster) checkHistories(rounds int) {
	t := s.t
	clients := &faultCluster{t: t, nodes: make([]atomic.Pointer[testNode], 3), rng: rand.New(rand.NewPCG(1, 1))}
	clients.client = httpClient(t, nil)
	for i, h := range s.list() {
		clients.nodes[i].Store(h)
	}
	page := `{"ids":["` + strings.Join(s.people, `","`) + `"],"fields":["display_name"]}`
	read := map[string]bool{} // under the budget
	for round := range rounds {
		w := clients.newWorkload()
		w.timeout = 8 * time.Second
		w.pause = 50 * time.Millisecond
		stop := make(chan struct{})
		running := w.run(stop)
		for i, id := range s.people {
			if got := s.list()[1+i%2].call("POST", "/v1/resolve", page); strings.Count(got.body, "Ada") != len(s.people) {
				t.Errorf("a page lacks names: status %d", got.status)
			}
			if s.list()[i%3].call("GET", "/v1/subjects/"+id, "", asReception...).status == 200 {
				read[id] = true
			}
			w.await(w.calls.Load()+10, 200*time.Millisecond)
		}
		close(stop)
		running.Wait()
		if faults := w.Check(history.Bounds{Lease: 3 * time.Second}); len(faults) > 0 {
			t.Fatalf("history %d: %v", round, faults)
		}
	}
	if len(read) > slowBudget || len(read) < slowBudget/2 {
		t.Errorf("a budget of %d has allowed %d people", slowBudget, len(read))
	}
}
