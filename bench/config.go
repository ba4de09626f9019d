package bench

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/internal/server"
)

// Config says what to measure, and for how long.
type Config struct {
	Cloakroom string // the program; required
	Against   string // another build, for the scenario "against", or for "restore" in place of the peer
	Peer      string // valkey-server or redis-server; "" leaves it out
	Postgres  string // folder with initdb and postgres, for the scenarios "columns" and "search"; "" leaves it out
	Vault     string // vault, for the scenario "columns"; "" leaves it out
	Source    string // the project's root, for the scenarios "clients" and "log"; "" is the current folder
	Out       string // folder for the parts and the report; required
	Flags     string // those that chose the sizes and times, which are published with the figures
	Log       io.Writer
	Only      []string      // scenarios; default: all but "people" and "against", or only "against" if there is another build
	Limit     time.Duration // a scenario that takes longer has failed; "people" gets ten times as long
	ToPublish bool          // stop measuring as soon as it is clear that [Publish] would refuse the figures

	readLoad func() (server.Load, error) // tests replace [server.ReadLoad]

	// Tests make nodes cheaper with these.
	unlocked bool // nodes lock no memory
	shards   int  // 0: the default number

	People      int // people stored in a single node; two fifths of them under the budget of `up`
	FewerPeople int // people stored in three nodes, and people in one file of an import
	Seed        uint64
	Connections int
	Nodes       []int // the sizes of the clusters in the scenario "growth", in ascending order

	Rounds  int
	Round   time.Duration
	WarmUp  time.Duration
	Observe time.Duration // how long a server rests, and then answers, before its memory is read
	Tail    time.Duration // how long the latency of a server is measured, over all rounds

	Repeats      int // repetitions of measurements that are too slow for rounds: imports, restarts and crashes
	Queries      int // searches of one kind in a round
	ClientRounds int // turns in each of the Repeats rounds of the scenario "clients", and in a row of "columns"
	ClientPages  int // pages in a turn of "clients"
}

// page is the number of ids in a resolve, unless a table says otherwise.
const page = 100

// Full returns the default configuration. Observe covers the collection
// that a node runs every ten seconds, and Tail the renewal of a budget, which comes every minute.
func Full() Config {
	return Config{
		Limit:        15 * time.Minute,
		Seed:         1,
		Connections:  32,
		People:       1_000_000,
		FewerPeople:  250_000,
		Nodes:        []int{3, 6, 12},
		Rounds:       5,
		Round:        3 * time.Second,
		WarmUp:       100 * time.Millisecond,
		Observe:      10500 * time.Millisecond,
		Tail:         90 * time.Second,
		Repeats:      3,
		Queries:      50,
		ClientRounds: 25,
		ClientPages:  200,
	}
}

// Quick returns a configuration whose figures only tell whether the scenarios work.
func Quick() Config {
	c := Full()
	c.People, c.FewerPeople = 10_000, 2500
	c.Nodes = []int{3, 4}
	c.Rounds, c.Round, c.WarmUp = 1, 50*time.Millisecond, 10*time.Millisecond
	c.Observe, c.Tail = 200*time.Millisecond, 200*time.Millisecond
	c.Repeats, c.Queries = 1, 20
	c.ClientRounds, c.ClientPages = 1, 10
	return c
}

func (c *Config) complete() error {
	if c.Log == nil {
		c.Log = io.Discard
	}
	if len(c.Only) == 0 && c.Against != "" {
		c.Only = []string{"against"}
	} else if len(c.Only) == 0 {
		c.Only = slices.DeleteFunc(Scenarios(), func(name string) bool { return name == "against" || name == "people" })
	}
	var faults []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}
	need(c.Cloakroom != "", "no program to measure")
	need(c.Out != "", "no folder for the report")
	need(c.Connections > 0 && c.Rounds > 0 && c.Repeats > 0 && c.Queries > 0 && c.ClientRounds > 0 && c.ClientPages > 0, "counts must be above zero")
	need(c.People/clientShare >= page && c.FewerPeople >= page, "too few people for pages of %d", page)
	need(c.Round > 0 && c.WarmUp > 0 && c.Observe > 0 && c.Tail > 0 && c.Limit > 0, "times must be above zero")
	need((c.Against != "") == slices.Contains(c.Only, "against") || slices.Equal(c.Only, []string{"restore"}), "another build and the scenario \"against\" need each other")
	need(validSizes(c.Nodes), "the numbers of nodes must rise, and begin with %d or more", defaultNodes)
	for _, name := range c.Only {
		need(slices.Contains(Scenarios(), name), "no scenario %q, there are %s", name, strings.Join(Scenarios(), ", "))
	}
	return errors.Join(faults...)
}

func validSizes(nodes []int) bool {
	last := defaultNodes - 1
	for _, n := range nodes {
		if n <= last {
			return false
		}
		last = n
	}
	return len(nodes) > 0
}
