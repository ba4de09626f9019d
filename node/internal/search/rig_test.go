package search

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/state"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

var (
	nameField  = Field{Number: 1, Partial: true, MaxBytes: 256}
	emailField = Field{Number: 2, Email: true, Canonical: true, MaxBytes: 256}
)

// rig is an index over real state machines. Nothing runs by itself: the test makes each update, and moves the clock.
type rig struct {
	*Index
	t         testing.TB
	replicas  []*testReplica
	fields    []Field
	now       atomic.Int64 // uptime
	freePages int          // how many more pages the index may take
}

func (r *rig) advance(d time.Duration) { r.now.Add(int64(d)) }

// testReplica counts the records that the index reads.
type testReplica struct {
	machine *state.Machine
	reads   atomic.Int64

	failAfter   int64  // if not 0, the number of records after which reads fail
	onFirstList func() // may be nil
	listed      sync.Once
}

func (r *testReplica) Living(after cloakroom.RecordToken, limit int) ([]cloakroom.RecordToken, error) {
	if r.onFirstList != nil {
		r.listed.Do(r.onFirstList)
	}
	return r.machine.Living(after, limit, nil), nil
}

func (r *testReplica) Read(tokens []cloakroom.RecordToken, dst *command.Records) error {
	if n := r.reads.Add(int64(len(tokens))); r.failAfter != 0 && n > r.failAfter {
		return cloakroom.ErrUnavailable
	}
	r.machine.Read(tokens, dst)
	return nil
}

type queueWatcher struct{ *Queue }

func (w queueWatcher) Restored(uint64) { w.Reset() }

func (w queueWatcher) Applied(_ uint64, changes []state.Change) {
	for _, change := range changes {
		w.Add(change.Subject)
	}
}

func newRig(t testing.TB, shards int) *rig {
	t.Helper()
	r := &rig{t: t, fields: []Field{nameField, emailField}, freePages: math.MaxInt}
	r.advance(time.Second)
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff})
	r.must(err)
	t.Cleanup(func() { memory.Close() })
	cluster := [16]byte{1}
	keys, err := keyring.New(keyring.Config{
		Memory: memory, Cluster: cluster, NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 1, nil },
	})
	r.must(err)
	t.Cleanup(keys.Close)
	codec, err := record.New(record.Config{Keyring: keys, Memory: memory, Cluster: cluster})
	r.must(err)
	t.Cleanup(codec.Close)
	queues := new(Queues)
	for id := range shards {
		machine, err := state.New(state.Config{Slab: memory.Arena().NewSlab("shard"), Watch: queueWatcher{&queues[id]}, SkipHash: true})
		r.must(err)
		r.replicas = append(r.replicas, &testReplica{machine: machine})
	}
	r.Index, err = New(Config{
		Memory: memory, Records: codec, Queues: queues, Logger: slog.New(slog.DiscardHandler),
		Fields: func() []Field { return r.fields },
		HasFreeMemory: func(int) bool {
			r.freePages--
			return r.freePages >= 0
		},
		Uptime: func() time.Duration { return time.Duration(r.now.Load()) },
		Replica: func(id cloakroom.ShardID) Replica {
			if int(id) >= shards {
				return nil
			}
			return r.replicas[id]
		},
	})
	r.must(err)
	t.Cleanup(r.Close)
	return r
}

func (r *rig) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

// person is somebody whose pseudonym follows from a number. An empty value is not stored.
type person struct {
	number      int
	name, email string
	erased      bool
}

func numbered(from, to int) (people []person) {
	first := []string{"Ida", "Olek", "Mira", "Tomas", "Edda"}
	last := []string{"Fenn", "Brandt", "Osei", "Lindqvist", "Marchetti", "Voss", "Nagel"}
	for i := from; i < to; i++ {
		name := fmt.Sprint(first[i%len(first)], " ", last[i%len(last)], " ", i)
		people = append(people, person{number: i, name: name, email: fmt.Sprintf("customer%d@example.org", i)})
	}
	return people
}

func (r *rig) token(number int, f cloakroom.FieldNumber) cloakroom.RecordToken {
	var id cloakroom.Pseudonym
	binary.BigEndian.PutUint64(id[:], uint64(number))
	var token [1]cloakroom.RecordToken
	r.must(r.cfg.Records.Tokens(f, []cloakroom.Pseudonym{id}, token[:]))
	return token[0]
}

// write stores or erases people in a shard.
func (r *rig) write(shard int, people ...person) {
	r.t.Helper()
	machine := r.replicas[shard].machine
	for _, p := range people {
		c := command.Command{Kind: command.Put, Subject: r.token(p.number, cloakroom.SubjectField), Version: cloakroom.Version{1}}
		if p.erased {
			c.Kind = command.Erase
		}
		for number, value := range map[cloakroom.FieldNumber]string{nameField.Number: p.name, emailField.Number: p.email} {
			field := command.Field{Token: r.token(p.number, number)}
			if value != "" {
				var err error
				field.Record, err = r.cfg.Records.Seal(nil, field.Token, number, 0, 0, false, []byte(value))
				r.must(err)
			}
			c.Fields = append(c.Fields, field)
		}
		c.SortFields()
		batch := command.AppendItem(command.BeginBatch(nil), &c)
		command.EndBatch(batch, 1)
		results, err := machine.Apply(machine.Applied()+1, batch, nil)
		r.must(err)
		if code := results[0].Code; code != command.Created && code != command.Replaced && code != command.Erased {
			r.t.Fatalf("write person %d: %s", p.number, code)
		}
	}
}
