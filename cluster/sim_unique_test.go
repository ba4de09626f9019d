package cluster

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

const (
	simUniqueSeeds = 24
	simRivals      = 6
	// simFirstOwner is the first subject of the rivals, far above those of other clients.
	simFirstOwner = 1 << 20
	// simValuePrefix begins the record of a unique value.
	simValuePrefix = "unique value "
)

// Writers compete for a few unique values under the faults of TestSimulation, and under those that move a lead away and
// back. Every third seed has disks. No applied entry may give a value to a second subject.
func TestSimulationOfUniqueValues(t *testing.T) {
	if testing.Short() {
		t.Skip("long: the tests of reservations check each rule quickly")
	}
	seeds, from := simNumber(t, "SIM_SEEDS", simUniqueSeeds), simNumber(t, "SIM_FROM", 1)
	if os.Getenv("SIM_SEEDS") == "" && raceEnabled {
		seeds = 3
	}
	memory, inTime := simMemory(t), simBudget(t)
	var ran, given atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d seeds from %d on, %d values given", ran.Load(), from, given.Load())
		if ran.Load() >= 20 && given.Load() < 5*ran.Load() {
			t.Error("too few writers get a value")
		}
	})
	for seed := from; seed < from+seeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			inTime(t)
			ran.Add(1)
			w, broken := simRun(t, uint64(seed), memory, (*simWorld).addRivals)
			given.Add(w.owners.given)
			if len(broken) > 0 {
				t.Errorf("seed %d: %s\nthe last log lines:\n%s\nreplay: SIM_FROM=%d SIM_SEEDS=1 go test -run TestSimulationOfUniqueValues -count 20 ./cluster",
					seed, strings.Join(broken, "\n"), w.log, seed)
			}
		})
	}
}

// addRivals turns an ordinary world into a short one whose clients mostly compete for unique values.
func (w *simWorld) addRivals() {
	w.shrink()
	w.shards = 2
	w.clients = 1
	w.owners = &simOwners{values: map[cloakroom.RecordToken]string{}}
	if w.seed%3 == 0 {
		w.addDisks()
		w.kinds = simDiskFaultKinds()
	}
	w.kinds = append(w.kinds, simFaultKind{25, drawStalledWriter}, simFaultKind{25, drawStalledEntry}, simFaultKind{10, drawSlowApply})
}

// simOwners knows who has which unique value, from the entries that the first replica of each shard applies.
type simOwners struct {
	subjects atomic.Int64 // handed out so far
	wanted   atomic.Int64 // the number of the value that most writers ask for, until one finds it taken

	stall atomic.Pointer[simStall] // holds a writer just before its write

	mu      sync.Mutex
	applied [cloakroom.MaxShards]uint64
	values  map[cloakroom.RecordToken]string // by subject
	given   int64
}

// note follows an applied entry, and reports a value that now has two owners.
func (o *simOwners) note(truth *simInvariants, shard cloakroom.ShardID, index uint64, batch []byte, results []command.Result) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if index <= o.applied[shard] {
		return
	}
	o.applied[shard] = index
	for i, c := range commandsOf(batch) {
		if c.Kind != command.Put && c.Kind != command.Erase || results[i].Err(c.Kind) != nil {
			continue
		}
		delete(o.values, c.Subject)
		if len(c.Fields) == 0 || !bytes.HasPrefix(c.Fields[0].Record, []byte(simValuePrefix)) {
			continue
		}
		value := string(c.Fields[0].Record)
		for _, other := range o.values {
			if other == value {
				truth.violated("shard %d: after entry %d, %s is held twice", shard, index, value)
			}
		}
		o.values[c.Subject] = value
		o.given++
	}
}

// commandsOf decodes a well-formed batch.
func commandsOf(batch []byte) (commands []command.Command) {
	items, _ := command.OpenBatch(batch)
	for item, more := items.Next(); more; item, more = items.Next() {
		var c command.Command
		_ = command.Decode(item, &c)
		commands = append(commands, c)
	}
	return commands
}

// simRival follows the steps of package node/internal/unique, each at a random node. It never waits for another
// writer's reservation, but removes it, which any node may do at any time.
type simRival struct {
	world   *simWorld
	draw    *rand.Rand
	stop    <-chan struct{}
	subject int
}

// runRival gives values to subjects, and changes, removes or erases some, until stop is closed.
func (w *simWorld) runRival(i int, stop <-chan struct{}) {
	r := &simRival{world: w, draw: rand.New(rand.NewPCG(w.seed, 300+uint64(i))), stop: stop}
	r.newSubject()
	for r.pause(200 * time.Millisecond) {
		value := w.owners.wanted.Load()
		if r.draw.IntN(8) == 0 {
			value = max(0, value-1-r.draw.Int64N(3)) // most of these are taken, and some are free again
		}
		if !r.take(value) {
			continue
		}
		switch r.draw.IntN(8) {
		case 0: // the next value replaces this one
		case 1:
			if _, ok := r.propose(w.shardOf(r.subject), r.write(command.Erase, "")); ok {
				r.newSubject()
			}
		case 2:
			r.propose(w.shardOf(r.subject), r.write(command.Put, "none"))
		default:
			r.newSubject()
		}
	}
}

func (r *simRival) newSubject() { r.subject = simFirstOwner + int(r.world.owners.subjects.Add(1)) }

// pause waits for a random time up to limit, and reports whether the run goes on.
func (r *simRival) pause(limit time.Duration) bool {
	select {
	case <-time.After(between(r.draw, 0, limit)):
		return true
	case <-r.stop:
		return false
	}
}

// take tries to give the subject a value, and reports whether it has sent the write.
func (r *simRival) take(value int64) bool {
	shard := r.world.shardOf(r.subject)
	own := command.Reservation{Token: cloakroom.RecordToken{0xff, byte(value >> 8), byte(value)}}
	_, _ = (&simRand{r.draw}).Read(own.ID[:])
	if _, ok := r.propose(shard, own.Command(command.Forward)); !ok {
		return false
	}
	if !r.endRivals(own) || !r.isFree(value) {
		r.propose(shard, own.Command(command.Unforward))
		return false
	}
	switch dice := r.draw.IntN(10); {
	case dice == 0:
		return false // the writer dies
	case dice < 3:
		r.pause(time.Second)
	}
	awaitStall(&r.world.owners.stall, shard)
	write := r.write(command.Put, simValueRecord(value))
	write.Reserved = []command.Reservation{own}
	code, ok := r.propose(shard, write)
	return !ok || code != command.Unreserved
}

// endRivals removes the other reservations of own's value. It reports whether they have all ended, and own was there.
func (r *simRival) endRivals(own command.Reservation) (held bool) {
	for shard := range cloakroom.ShardID(r.world.shards) {
		records, ok := r.read(shard, own.Token)
		if !ok {
			return false
		}
		switch found, there := command.DecodeReservation(own.Token, records.At(0)); {
		case !there:
		case found == own:
			held = true
		case r.draw.IntN(4) > 0:
			return false // so that a stalled writer often keeps its reservation
		default:
			if _, ok := r.propose(shard, found.Command(command.Unforward)); !ok {
				return false
			}
		}
	}
	return held
}

// isFree reports whether every shard says that nobody has the value.
func (r *simRival) isFree(value int64) bool {
	fields := make([][]cloakroom.RecordToken, r.world.shards)
	for i := range int(r.world.owners.subjects.Load()) {
		subject := simFirstOwner + 1 + i
		shard := r.world.shardOf(subject)
		fields[shard] = append(fields[shard], fieldToken(subject))
	}
	for shard, tokens := range fields {
		records, ok := r.read(cloakroom.ShardID(shard), tokens...)
		if !ok {
			return false
		}
		if bytes.Contains(records.Buf, []byte(simValueRecord(value))) {
			r.world.owners.wanted.CompareAndSwap(value, value+1)
			return false
		}
	}
	return true
}

func simValueRecord(value int64) string { return fmt.Sprintf("%s%05d", simValuePrefix, value) }

// write returns a command for the only field of the subject.
func (r *simRival) write(kind command.Kind, record string) command.Command {
	version := simVersionOf(simState(r.world.versions.Add(1)))
	return command.Command{Kind: kind, SchemaEpoch: 1, Subject: subjectToken(r.subject), Version: version,
		Fields: []command.Field{{Token: fieldToken(r.subject), Record: []byte(record)}}}
}

// call runs do at a random node, and reports whether its success has reached the writer.
func (r *simRival) call(do func(context.Context, *Cluster) error) bool {
	l := r.world.nodes[r.draw.IntN(len(r.world.nodes))].alive()
	if l == nil || l.serving.Load() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), between(r.draw, 100*time.Millisecond, 2*time.Second))
	defer cancel()
	return do(ctx, l.serving.Load()) == nil && !l.dead.Load()
}

func (r *simRival) propose(shard cloakroom.ShardID, c command.Command) (code command.Code, ok bool) {
	ok = r.call(func(ctx context.Context, at *Cluster) error {
		results, _, err := at.Propose(ctx, shard, []command.Command{c})
		if err == nil {
			code = results[0].Code
		}
		return err
	})
	return code, ok
}

func (r *simRival) read(shard cloakroom.ShardID, tokens ...cloakroom.RecordToken) (records command.Records, ok bool) {
	ok = r.call(func(ctx context.Context, at *Cluster) error {
		return at.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, tokens, &records)
	})
	return records, ok
}

// drawStalledWriter stalls writers that have found their value free, until their shard's leader leads in a later term.
func drawStalledWriter(d *rand.Rand, _ int) simFault {
	return drawScene(d, "writers that stall while a lead moves away and back", time.Millisecond, func(s *simScene) func() {
		for range 4 {
			s.whileStalled(&s.w.owners.stall, s.lendLead)
		}
		return func() {}
	})
}

// drawStalledEntry stalls a leader that has formed an entry with a unique value, for a moment or until it leads in a
// later term.
func drawStalledEntry(d *rand.Rand, _ int) simFault {
	return drawScene(d, "entries with unique values that stall", time.Millisecond, func(s *simScene) func() {
		l := s.leader.alive()
		if l == nil {
			return nil
		}
		for range 4 {
			if s.d.IntN(3) == 0 {
				s.whileStalled(&l.stall, func() { <-time.After(500 * time.Millisecond) })
			} else {
				s.whileStalled(&l.stall, s.lendLead)
			}
		}
		return func() {}
	})
}

// simStall holds the next unique write of a shard that comes by.
type simStall struct {
	shard         cloakroom.ShardID
	reached, over chan struct{}
}

// whileStalled calls do while a write is held at a place, if one comes soon.
func (s *simScene) whileStalled(place *atomic.Pointer[simStall], do func()) {
	stall := &simStall{shard: s.shard, reached: make(chan struct{}), over: make(chan struct{})}
	defer close(stall.over)
	place.Store(stall)
	select {
	case <-stall.reached:
		do()
	case <-time.After(time.Second):
	}
}

// awaitStall holds a write of a shard, if a stall waits for one at that place.
func awaitStall(place *atomic.Pointer[simStall], shard cloakroom.ShardID) {
	if s := place.Load(); s != nil && s.shard == shard && place.CompareAndSwap(s, nil) {
		close(s.reached)
		<-s.over
	}
}

// seal is the incarnation's SealBatch, which runs between forming an entry and proposing it.
func (l *simIncarnation) seal(dst []byte, shard, generation uint32, batch []byte) ([]byte, error) {
	if l.stall.Load() != nil && bytes.Contains(batch, []byte(simValuePrefix)) {
		awaitStall(&l.stall, cloakroom.ShardID(shard))
	}
	return seal(dst, shard, generation, batch)
}

// lendLead transfers the shard's lead to another voter, and after a while back. Other faults may prevent either.
func (s *simScene) lendLead() {
	other := s.others[s.d.IntN(2)]
	s.transferLead(s.leader, other)
	<-time.After(between(s.d, 200*time.Millisecond, 900*time.Millisecond))
	s.transferLead(other, s.leader)
}

func (s *simScene) transferLead(from, to *simNode) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if a, b := from.serves(), to.serves(); a != nil && b != nil {
		_ = transferLead(ctx, s.shard, a, b)
	}
}
