package bench

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Config says what to measure, and for how long.
type Config struct {
	Cloakroom string // the program; required
	Against   string // another build, for the scenario "against"
	Peer      string // valkey-server or redis-server; "" leaves it out
	Postgres  string // folder with initdb and postgres, for the scenario "search"; "" leaves it out
	Out       string // folder for the parts and the report; required
	Log       io.Writer
	Only      []string      // scenarios; default: all, or "against" if there is another build
	Limit     time.Duration // a scenario that takes longer has failed

	// Tests make nodes cheaper with these.
	unlocked  bool // they lock no memory
	fewShards int  // instead of the default number

	People      int // in a single node
	FewerPeople int // in clusters, and in the curves that fill many servers
	MemoryFrom  int // people at the lower end of the memory slope
	PlanIDs     int // ids in the requests that a round repeats
	ImportRows  int // in one file
	Seed        uint64
	Connections int

	Rounds  int
	Round   time.Duration
	WarmUp  time.Duration
	Observe time.Duration // latency, memory and idle nodes are watched for so long
	Tail    time.Duration // the long run for latency

	Batches      []int // ids in one resolve
	DepositSizes []int // people in one deposit; 10,000 do not fit a node with 8 MiB of lockable memory

	Sizes, Shards, Nodes, Fields []int // the points of the curves, ascending

	Repeats      int           // of what is too slow for rounds: imports, starts and deaths
	Clients      int           // that write to three nodes at the same time
	SingleWrites int           // of one kind, one after the other
	Queries      int           // searches of one kind in a round
	Alone        []int         // people in a single node that loses its power
	Missed       int           // writes, by a node that comes back
	Watch        time.Duration // single writes are timed beside snapshots for so long at most
}

// page is the number of ids in a resolve, unless a table says otherwise.
const page = 100

// Full returns the configuration of the published figures. Observe covers the collection
// that a node runs every ten seconds, and Tail the minute after which it renews a budget.
func Full() Config {
	return Config{
		Limit: 15 * time.Minute, Seed: 1, Connections: 32,
		People: 1_000_000, FewerPeople: 250_000, MemoryFrom: 100_000, PlanIDs: 400_000, ImportRows: 250_000,
		Rounds: 7, Round: 500 * time.Millisecond, WarmUp: 100 * time.Millisecond, Observe: 10500 * time.Millisecond, Tail: time.Minute,
		Batches: []int{1, 10, page, 1000}, DepositSizes: []int{1, 10, 100, 1000, 5000},
		Sizes: []int{100_000, 1_000_000, 10_000_000}, Shards: []int{1, 4, 16, 64}, Nodes: []int{1, 2, 3, 4, 5}, Fields: []int{1, 2, 5, 10},
		Repeats: 3, Clients: 256, SingleWrites: 1000, Queries: 50, Alone: []int{1_000_000}, Missed: 10_000, Watch: 15 * time.Second,
	}
}

// Quick returns a configuration whose figures only tell whether the scenarios work.
func Quick() Config {
	c := Full()
	c.People, c.FewerPeople, c.MemoryFrom, c.PlanIDs, c.ImportRows = 10_000, 5000, 2000, 5000, 2000
	c.Rounds, c.Round, c.WarmUp = 1, 50*time.Millisecond, 10*time.Millisecond
	c.Observe, c.Tail, c.Watch = 200*time.Millisecond, 200*time.Millisecond, 500*time.Millisecond
	c.Sizes, c.Alone = []int{1000, 5000, 20_000}, []int{10_000}
	c.Repeats, c.Clients, c.SingleWrites, c.Queries, c.Missed = 1, 16, 20, 20, 200
	return c
}

func (c *Config) complete() error {
	if c.Log == nil {
		c.Log = io.Discard
	}
	if len(c.Only) == 0 {
		c.Only = slices.DeleteFunc(Scenarios(), func(name string) bool { return (name == "against") != (c.Against != "") })
	}
	var faults []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}
	counts := []int{c.MemoryFrom, c.PlanIDs, c.ImportRows, c.Connections, c.Rounds, c.Repeats, c.Clients, c.SingleWrites, c.Queries, c.Missed}
	need(c.Cloakroom != "", "no program to measure")
	need(c.Out != "", "no folder for the report")
	need(slices.Min(slices.Concat(counts, c.Alone, c.Shards, c.Nodes, c.Fields)) > 0, "counts must be above zero")
	need(slices.Min(append([]int{c.People / max(c.Rounds, 1), c.FewerPeople}, c.Sizes...)) >= page, "too few people for pages of %d", page)
	need(c.MemoryFrom < c.People, "the memory slope must begin below the number of people")
	need(min(c.Round, c.WarmUp, c.Observe, c.Tail, c.Watch, c.Limit) > 0, "times must be above zero")
	need(slices.Contains(c.Batches, page), "the batches must include %d", page)
	need((c.Against != "") == slices.Contains(c.Only, "against"), "another build and the scenario \"against\" need each other")
	for _, name := range c.Only {
		need(slices.Contains(Scenarios(), name), "no scenario %q, there are %s", name, strings.Join(Scenarios(), ", "))
	}
	for _, n := range slices.Concat(c.Batches, c.DepositSizes) {
		need(n > 0 && n <= c.People, "a batch of %d with %d people", n, c.People)
	}
	return errors.Join(faults...)
}
