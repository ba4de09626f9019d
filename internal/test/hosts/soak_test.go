//go:build linux

package hosts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// TestSoak keeps three nodes busy for SOAK seconds, and checks that their memory and open files stay level.
// An hour replaces a fifth of 50,000 people. A shorter run has fewer people, and skips the check of memory.
func TestSoak(t *testing.T) {
	t.Parallel()
	seconds := rounds("SOAK", 3)
	count := 6 * max(1, seconds/360)
	period := time.Duration(seconds) * time.Second / time.Duration(count)
	s := newSoak(t, min(max(100, 14*seconds), 50000))
	n1, folder := s.Node("n1"), t.TempDir()
	saver := start(t, prepare(s.console.Command(t.Context(), s.Program, append(n1.At("operator"),
		"backup", "save", folder, "--every", max(time.Second, 2*period).String())...), s.Dir))
	var samples []soakSample
	pace := time.Tick(min(time.Second, period/3))
	for begun := time.Now(); len(samples) < count; <-pace {
		s.step()
		if time.Since(begun) >= period*time.Duration(len(samples)+1) {
			samples = append(samples, s.sample(period/60))
			t.Logf("%v: %v", time.Since(begun).Round(time.Second), samples[len(samples)-1])
		}
	}
	early, late := soakMean(samples[count/6:count/3]), soakMean(samples[count-count/6:])
	t.Logf("\nsecond sixth: %v\nlast sixth:   %v", early, late)
	t.Run("memory", func(t *testing.T) {
		if seconds < 3600 {
			t.Skip("it needs SOAK=3600: in a shorter run, the nodes still fill their buffers")
		}
		s.checkMemory(t, early, late)
	})
	t.Run("files", func(t *testing.T) { s.checkOpenFiles(t, early) })
	for people := range slices.Chunk(s.people, 100) {
		s.page(s.clients[0], people, cloakroom.Linearizable)
	}
	Await(t, defaultTimeout, func() error {
		if got := s.events.Load(); got < s.erased {
			return fmt.Errorf("the event stream has reported %d of %d erasures", got, s.erased)
		}
		return nil
	})
	if err := saver.Stop(defaultTimeout); err != nil {
		t.Errorf("backup save: %v\n%s", err, saver.Log())
	}
	health, _, _ := n1.As("operator", "health")
	t.Log("\n", health, n1.Do("auditor", "audit", "verify"), s.Do("backup", "verify", folder))
}

// checkMemory compares two means, because one sample can be a quarter off.
func (s *soak) checkMemory(t *testing.T, early, late soakSample) {
	for i, n := range s.Serving() {
		if late.mib[i] > 1.1*early.mib[i] {
			t.Errorf("the memory of %s has grown from %.1f to %.1f MiB", n.Name, early.mib[i], late.mib[i])
		}
	}
}

// checkOpenFiles waits until each node has about as many open files as early in the run. A backup or a report may
// hold some more for a moment.
func (s *soak) checkOpenFiles(t *testing.T, early soakSample) {
	// A node may have become the leader of every Raft group, and keep two connections to each follower. Package
	// replica closes unused connections after ten seconds.
	const followers, pooled = 2, 2
	groups := s.Shards + 1
	slack := groups * followers * pooled
	for i, n := range s.Serving() {
		for range 2 * slack { // so that even a short run shows a leak of one file for each connection
			c := s.connect(n)
			_, err := c.Schema(t.Context())
			c.Close()
			must(t, err)
		}
		Await(t, defaultTimeout, func() error {
			if open := n.resources(t).Descriptors; open > int(early.files[i])+slack {
				return fmt.Errorf("the open files of %s have grown from %.0f to %d", n.Name, early.files[i], open)
			}
			return nil
		})
	}
}

type soak struct {
	*Fleet
	clients []*client.Client      // one for each node
	people  []cloakroom.Pseudonym // the oldest first
	names   map[cloakroom.Pseudonym]string
	serial  int
	erased  int64
	events  atomic.Int64 // erasures in the event stream
}

func newSoak(t *testing.T, people int) *soak {
	s := &soak{Fleet: newFleet(t, nil), names: map[cloakroom.Pseudonym]string{}}
	s.Memory, s.ExtraConfig = "limit: 256MiB, lock: off", "audit: { file: %s-audit.log, max_size: 256KiB, keep: 8 }"
	n1 := s.BootstrapThree()
	s.Principal(n1, "app", "--role", "app", "--action", "rights,schema-write,erase", "--budget", "1000000/5m", "--erase-budget", "10000/5m")
	for _, n := range s.Serving() {
		s.clients = append(s.clients, s.connect(n))
		t.Cleanup(s.clients[len(s.clients)-1].Close)
	}
	c := s.clients[0]
	schema, err := c.Schema(t.Context())
	must(t, err)
	_, err = c.SetSchema(t.Context(), fmt.Appendf(nil, `{"epoch":%d,"fields":[{"name":"name","type":"text","search":"partial",%[2]s},
		{"name":"mail","type":"email","unique":true,%[2]s}]}`, schema.Epoch, `"purposes":["support","newsletter"],"max_retention":"1y"`))
	must(t, err)
	var stream sync.WaitGroup
	stream.Go(func() { // ends with the test
		err := c.Events(t.Context(), client.Watch{}, func(e client.Event) error { s.events.Add(int64(len(e.Erased))); return nil })
		if t.Context().Err() == nil {
			t.Errorf("the event stream has ended: %v", err)
		}
	})
	t.Cleanup(stream.Wait)
	for len(s.people) < people {
		s.addBatch(c, 100)
	}
	return s
}

func (s *soak) connect(n *Node) *client.Client {
	c, err := client.New(client.Config{Addr: n.URL(), TokenFile: s.token("app"), Purpose: "support"})
	must(s.t, err)
	return c
}

func (s *soak) check(err error, right bool) {
	s.t.Helper()
	if err != nil || !right {
		s.t.Fatalf("a call failed, or its answer is wrong: %v", err)
	}
}

func (s *soak) newFields() client.Fields {
	s.serial++
	name := fmt.Sprintf("p%07d%s", s.serial, strings.Repeat("x", s.serial%40))
	return client.Fields{"name": client.Text(name), "mail": client.Text(name + "@example.org")}
}

func (s *soak) add(d client.Deposited, err error, fields client.Fields) {
	s.t.Helper()
	s.check(err, s.names[d.ID] == "")
	s.people, s.names[d.ID] = append(s.people, d.ID), fields["name"].Text()
}

func (s *soak) addBatch(c *client.Client, size int) {
	batch := make([]client.Subject, size)
	for i := range batch {
		batch[i].Fields = s.newFields()
	}
	done, err := c.DepositBatch(s.t.Context(), batch)
	must(s.t, err)
	for i, d := range done {
		s.add(d, d.Err, batch[i].Fields)
	}
}

// step replaces the three oldest people, edits one, and reads a page. One more call uses a new connection.
func (s *soak) step() {
	ctx, c := client.WithActor(s.t.Context(), fmt.Sprint("employee-", s.serial/100)), s.clients[rand.IntN(3)]
	s.addBatch(c, 1)
	fields := s.newFields()
	d, err := c.Deposit(ctx, client.Subject{Fields: fields, Provisional: client.DefaultProvisional})
	s.add(d, err, fields)
	must(s.t, c.Claim(ctx, d.ID))
	fields = s.newFields()
	d, err = c.FindOrCreate(ctx, client.Source{Issuer: "https://login.example.org", Subject: fmt.Sprint(s.serial)}, client.Subject{Fields: fields})
	s.add(d, err, fields)
	for _, id := range s.people[:3] {
		_, err := c.Erase(ctx, id)
		must(s.t, err)
		delete(s.names, id)
	}
	id, fields := s.people[3+rand.IntN(len(s.people)-3)], s.newFields()
	_, err = c.Change(ctx, id, client.Change{Fields: fields})
	must(s.t, err)
	s.names[id] = fields["name"].Text()
	s.page(s.clients[rand.IntN(3)], s.people[:100], cloakroom.Linearizable)
	s.people, s.erased = s.people[3:], s.erased+3
	fresh := s.connect(s.Serving()[rand.IntN(3)])
	defer fresh.Close()
	s.rareCall(ctx, fresh, id)
}

func (s *soak) rareCall(ctx context.Context, c *client.Client, id cloakroom.Pseudonym) {
	const level = cloakroom.Linearizable
	name, turn := s.names[id], s.erased/3
	switch turn % 10 {
	case 0, 1:
		hits, err := c.Search(ctx, []client.Search{{Field: "name", Contains: name, Level: level}, {Field: "mail", Equals: name + "@example.org", Level: level}}[turn%2])
		s.check(err, err == nil && slices.Equal(hits.IDs, []cloakroom.Pseudonym{id}))
	case 2:
		got, err := c.Arrange(ctx, s.people[:100], client.Arrangement{Field: "name", Order: client.Ascending, Level: level})
		s.check(err, err == nil && len(got.IDs) == 100 && s.names[got.IDs[0]] < s.names[got.IDs[99]])
	case 3:
		_, err := c.ScheduleErasure(ctx, id, "")
		must(s.t, err)
		_, err = c.CancelErasure(ctx, id)
		must(s.t, err)
	case 4:
		flags, err := c.SetFlags(ctx, id, client.FlagChange{Objections: map[string]bool{"newsletter": true}})
		s.check(err, len(flags.Objections) == 1)
	case 5:
		d, err := c.Deposit(ctx, client.Subject{Fields: s.newFields(), TTL: time.Minute})
		s.check(err, d.Created)
	case 6:
		grant, err := c.MintRead(ctx, []string{id.String()}, client.MintOptions{Origin: "https://shop.example", Fields: []string{"name"}})
		s.check(err, grant.Grant != "")
	default:
		got, err := c.Get(ctx, id, client.Query{Fields: []string{"name"}, Level: level})
		s.check(err, got.Fields["name"].Text() == name)
	}
	if turn%60 == 1 { // it reads all audit logs
		got, err := c.Report(ctx, id, "")
		s.check(err, got.Fields["name"].Text() == name)
	}
}

// page resolves people, of whom the erased must be missing. Under a lease, a name may be stale.
func (s *soak) page(c *client.Client, ids []cloakroom.Pseudonym, level cloakroom.Consistency) {
	got, err := c.Resolve(s.t.Context(), ids, client.Query{Fields: []string{"name"}, Level: level})
	if err == nil && level == cloakroom.Lease && len(got.Unavailable) > 0 { // a leader was slow to confirm a new person
		s.page(c, got.Unavailable, cloakroom.Linearizable)
		return
	}
	s.check(err, err == nil && len(got.Unavailable) == 0 && (level != cloakroom.Linearizable ||
		!slices.ContainsFunc(ids, func(id cloakroom.Pseudonym) bool { return got.Subjects[id]["name"].Text() != s.names[id] })))
}

// soakSample has each node's resident memory and open files, and the rate of pages of 100 names for one caller.
type soakSample struct {
	mib, files                        [3]float64
	pagesPerSecond, pagesPerCPUSecond float64
}

func (s *soak) sample(burst time.Duration) (got soakSample) {
	var before, after time.Duration
	for i, r := range s.resources() {
		got.mib[i], got.files[i], before = float64(r.Resident)/(1<<20), float64(r.Descriptors), before+r.Processor
	}
	begun, pages := time.Now(), 0
	for ; time.Since(begun) < burst; pages++ {
		s.page(s.clients[pages%3], s.people[rand.IntN(len(s.people)-99):][:100], cloakroom.Lease)
	}
	got.pagesPerSecond = float64(pages) / time.Since(begun).Seconds()
	for _, r := range s.resources() {
		after += r.Processor
	}
	got.pagesPerCPUSecond = float64(pages) / (after - before).Seconds()
	return got
}

func (s *soak) resources() (all []Resources) {
	for _, n := range s.Serving() {
		r, err := n.Resources()
		must(s.t, err)
		all = append(all, r)
	}
	return all
}

func (s soakSample) String() string {
	return fmt.Sprintf("MiB %.1f, open files %.0f, pages %.0f/s and %.0f per processor second", s.mib, s.files, s.pagesPerSecond, s.pagesPerCPUSecond)
}

func soakMean(samples []soakSample) (mean soakSample) {
	n := float64(len(samples))
	for _, s := range samples {
		for i := range s.mib {
			mean.mib[i] += s.mib[i] / n
			mean.files[i] += s.files[i] / n
		}
		mean.pagesPerSecond += s.pagesPerSecond / n
		mean.pagesPerCPUSecond += s.pagesPerCPUSecond / n
	}
	return mean
}
