package unique_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/command/commandtest"
	"cloakroom/cluster/state"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/unique"
	"cloakroom/securemem"
)

const shards, people, values = 3, 6, 2

// world is real shard states, which writers reach through a network with faults. Time is
// virtual. The record of a person's field is the value in clear.
type world struct {
	t        *testing.T
	machines [shards]*state.Machine
	schedule uint64 // part of every token, so that schedules can share the machines
	defect   string // a step of the protocol that is left out

	mu               sync.Mutex
	shared           bool // two people had one value
	written, refused int
	late             sync.WaitGroup
}

func (w *world) token(kind byte, n int) (token cloakroom.RecordToken) {
	binary.BigEndian.PutUint64(token[:], (w.schedule<<16|uint64(kind)<<8|uint64(n))*0x9e3779b97f4a7c15)
	copy(token[8:], token[:8])
	return token
}

func (w *world) read(shard int, token cloakroom.RecordToken) []byte {
	var records command.Records
	w.machines[shard].Read([]cloakroom.RecordToken{token}, &records)
	return records.At(0)
}

func (w *world) valueOf(person int) []byte { return w.read(person%shards, w.token('f', person)) }

// apply applies a command, and checks that no two people share a value.
func (w *world) apply(shard int, c command.Command) command.Code {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.machines[shard]
	results, err := m.Apply(m.Applied()+1, commandtest.AppendBatch(nil, []command.Command{c}), nil)
	if err != nil || results[0].Code == command.Malformed {
		w.t.Fatal(results, err)
	}
	for a := range people {
		for b := range a {
			w.shared = w.shared || w.valueOf(a) != nil && bytes.Equal(w.valueOf(a), w.valueOf(b))
		}
	}
	if results[0].Code == command.Created || results[0].Code == command.Replaced {
		w.written++
	}
	return results[0].Code
}

// writer is one write of a value to a person, and its view of the shards.
type writer struct {
	*world
	random *rand.Rand
	person int
	value  []byte
}

var errFault = errors.New("no answer")

// delay is usually short, and sometimes longer than a competing writer waits.
func (w *writer) delay() time.Duration {
	if w.random.IntN(12) == 0 {
		return time.Duration(w.random.Int64N(int64(2 * time.Second)))
	}
	return time.Duration(w.random.Int64N(int64(3 * time.Millisecond)))
}

func (w *writer) pause() { _ = wait.For(context.Background(), w.delay()) }

// propose may lose the command or its answer, or deliver the command after it has given up.
func (w *writer) propose(shard int, c command.Command) (command.Code, error) {
	w.pause()
	switch delay := w.delay() + w.delay(); w.random.IntN(25) {
	case 0:
		return 0, errFault
	case 1, 2:
		w.late.Go(func() { _ = wait.For(context.Background(), delay); w.apply(shard, c) })
		return 0, errFault
	}
	defer w.pause()
	return w.apply(shard, c), nil
}

func (w *writer) Reserve(_ context.Context, candidates []*unique.Candidate) {
	_, candidates[0].Err = w.propose(int(candidates[0].Shard), candidates[0].Command(command.Forward))
}

func (w *writer) Reservations(_ context.Context, candidates []*unique.Candidate) ([][]unique.Reservation, error) {
	found := make([][]unique.Reservation, 1)
	for _, shard := range w.random.Perm(shards) {
		w.pause()
		found[0] = w.appendReservation(found[0], shard, candidates[0])
	}
	return found, nil
}

// Check reads and searches one shard after the other. One call in four only reads.
func (w *writer) Check(ctx context.Context, candidates []*unique.Candidate) (found [][]unique.Reservation, free bool, err error) {
	if w.random.IntN(4) == 0 {
		found, err = w.Reservations(ctx, candidates)
		return found, false, err
	}
	found, free = make([][]unique.Reservation, 1), true
	for _, shard := range w.random.Perm(shards) {
		steps := []func(){
			func() { found[0] = w.appendReservation(found[0], shard, candidates[0]) },
			func() { free = free && !w.taken(shard) },
		}
		if w.defect == "order" {
			slices.Reverse(steps)
		}
		for _, step := range steps {
			w.pause()
			step()
		}
	}
	return found, free, nil
}

func (w *writer) appendReservation(found []unique.Reservation, shard int, candidate *unique.Candidate) []unique.Reservation {
	r, there := command.DecodeReservation(candidate.Token, w.read(shard, candidate.Token))
	if there && (w.defect != "rivals" || r == candidate.Reservation.Reservation) {
		found = append(found, unique.Reservation{Shard: cloakroom.ShardID(shard), Reservation: r})
	}
	return found
}

// taken reports whether another person of the shard has the writer's value.
func (w *writer) taken(shard int) bool {
	for person := shard; person < people; person += shards {
		if person != w.person && bytes.Equal(w.valueOf(person), w.value) {
			return true
		}
	}
	return false
}

func (w *writer) Remove(_ context.Context, list []unique.Reservation) (err error) {
	for i := 0; i < len(list) && err == nil; i++ {
		_, err = w.propose(int(list[i].Shard), list[i].Command(command.Unforward))
	}
	return err
}

func (w *writer) CheckHolders(_ context.Context, candidates []*unique.Candidate) error {
	for _, shard := range w.random.Perm(shards) {
		w.pause()
		if w.taken(shard) {
			candidates[0].Err = cloakroom.ErrValueTaken
		}
	}
	return nil
}

// attempt is what package subjects does for one write.
func (w *writer) attempt() error {
	shard := w.person % shards
	c := command.Command{Kind: command.Put, Subject: w.token('s', w.person), Fields: []command.Field{{Token: w.token('f', w.person), Record: w.value}}}
	binary.BigEndian.PutUint64(c.Version[:], w.random.Uint64())
	subject, _ := w.machines[shard].Subject(c.Subject)
	if w.pause(); w.value != nil && bytes.Equal(w.valueOf(w.person), w.value) { // unchanged
		if w.defect != "version" {
			c.Flags, c.Expected = command.HasExpected, subject.Version
		}
	} else if w.value != nil {
		candidate := &unique.Candidate{}
		candidate.Shard, candidate.Token = cloakroom.ShardID(shard), w.token('v', int(w.value[0]))
		binary.BigEndian.PutUint64(candidate.ID[:], w.random.Uint64())
		unique.Acquire(context.Background(), w, []*unique.Candidate{candidate})
		if w.random.IntN(15) == 0 {
			return errFault // the node dies
		}
		defer w.Remove(context.Background(), []unique.Reservation{candidate.Reservation})
		if candidate.Err != nil {
			return candidate.Err
		}
		if w.defect != "reservation" {
			c.Reserved = []command.Reservation{candidate.Reservation.Reservation}
		}
	}
	code, err := w.propose(shard, c)
	if code == command.Unreserved || code == command.VersionMismatch {
		return unique.ErrContended
	}
	return err
}

// work makes some writes. One in four removes a value, and sometimes a sweeper removes a reservation.
func (w *writer) work() {
	for range 4 {
		if w.person, w.value = w.random.IntN(people), []byte{byte(w.random.IntN(values))}; w.random.IntN(4) == 0 {
			w.value = nil
		}
		err := w.attempt()
		for try := 0; try < 10 && errors.Is(err, unique.ErrContended); try++ {
			err = w.attempt()
		}
		if errors.Is(err, cloakroom.ErrValueTaken) {
			w.mu.Lock()
			w.refused++
			w.mu.Unlock()
		}
		shard, token := w.random.IntN(shards), w.token('v', w.random.IntN(values))
		if r, there := command.DecodeReservation(token, w.read(shard, token)); there && w.random.IntN(3) == 0 {
			w.apply(shard, r.Command(command.Unforward))
		}
	}
}

// simulate runs up to 1,000 schedules, and stops after one in which two people shared a value.
func simulate(t *testing.T, defect string) (w *world) {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff})
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	synctest.Test(t, func(t *testing.T) {
		w = &world{t: t, defect: defect}
		for i := range w.machines {
			if w.machines[i], err = state.New(state.Config{Slab: memory.Arena().NewSlab("shard")}); err != nil {
				t.Fatal(err)
			}
		}
		for ; w.schedule < 1000 && !w.shared; w.schedule++ {
			var writers sync.WaitGroup
			for i := range uint64(5) {
				writers.Go((&writer{world: w, random: rand.New(rand.NewPCG(w.schedule, i))}).work)
			}
			writers.Wait()
			w.late.Wait()
		}
	})
	return w
}

func TestNoScheduleGivesAValueToTwoPeople(t *testing.T) {
	w := simulate(t, "")
	if w.shared || w.written < 5000 || w.refused < 5000 {
		t.Errorf("shared: %v, after %d schedules with %d writes and %d refusals", w.shared, w.schedule, w.written, w.refused)
	}
}

func TestTheSimulationNoticesEachMissingStep(t *testing.T) {
	for _, defect := range []string{"rivals", "reservation", "version", "order"} {
		if !simulate(t, defect).shared {
			t.Errorf("without the check of the %s, nothing went wrong", defect)
		}
	}
}
