package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/wire"
)

// awaitLeases waits until every replica of every node has a lease.
func (h *testCluster) awaitLeases() {
	h.t.Helper()
	h.await("leases", func() (bool, string) {
		for _, name := range h.names() {
			n := h.node(name)
			for _, s := range *n.groups.Shards.Load() {
				if m := s.Member(); m != nil && n.local.Uptime() >= m.Lease.Until() {
					return false, name + " has none of " + s.ID.String()
				}
			}
		}
		return true, ""
	})
}

// leaderOf returns the node that leads a shard, and the others.
func (h *testCluster) leaderOf(shard cloakroom.ShardID) (leader string, others []string) {
	h.t.Helper()
	h.await("a leader", func() (bool, string) {
		leader, others = "", nil
		for _, name := range h.names() {
			if h.node(name).Leads(shard) {
				leader = name
			} else {
				others = append(others, name)
			}
		}
		return leader != "", "none"
	})
	return leader, others
}

// readLeased reads one subject at level lease.
func (n *testNode) readLeased(ctx context.Context, shard cloakroom.ShardID, serial uint64) (string, error) {
	var got command.Records
	err := n.Read(ctx, shard, cloakroom.Lease, cloakroom.Index{}, []cloakroom.RecordToken{put(serial, 0).Fields[0].Token}, &got)
	if err != nil {
		return "", err
	}
	return string(got.At(0)), nil
}

// Every replica answers from its own memory, and asks nobody.
func TestEveryReplicaAnswersUnderItsLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 2, nil)
		for shard := range cloakroom.ShardID(2) {
			if err := h.node("n1").depositWithRetry(t.Context(), shard, 1, "value"); err != nil {
				t.Fatal(err)
			}
		}
		h.awaitLeases()
		for _, name := range h.names() {
			n := h.node(name)
			h.await("the value everywhere", func() (bool, string) {
				a, _ := n.readLeased(t.Context(), 0, 1)
				b, _ := n.readLeased(t.Context(), 1, 1)
				return a == "value" && b == "value", name + " lacks it"
			})
			before := n.Traffic().Calls["read"]
			for range 100 {
				for shard := range cloakroom.ShardID(2) {
					if got, err := n.readLeased(t.Context(), shard, 1); err != nil || got != "value" {
						t.Fatalf("%s reads %q, %v", name, got, err)
					}
				}
			}
			if after := n.Traffic().Calls["read"]; after != before {
				t.Errorf("%s asked others %d times", name, after-before)
			}
		}
	})
}

// A lease does not wait for time commands, which followers learn of late. About two of its three seconds therefore nearly always
// remain, and reads continue through an election.
func TestReadLeasesOfIdleShardsAreRenewedWellBeforeTheyExpire(t *testing.T) {
	memory := simMemory(t)
	looks, short := 0, 0
	look := func(w *simWorld, least time.Duration) (fine bool) {
		fine = true
		for _, n := range w.nodes {
			for _, s := range n.serves().Status().Shards {
				looks++
				if s.Lease.Valid < least {
					short++
					fine = false
				}
			}
		}
		return fine
	}
	_, broken := simBubble(t, 1, func(t *testing.T) *simWorld {
		w := newSimWorld(t, 1, 3, 4, memory)
		defer w.end()
		for i, n := range w.nodes {
			n.start(i == 0)
		}
		if !w.until(time.Minute, w.replicated) || !w.until(time.Minute, func() bool { return look(w, 1) }) {
			w.truth.violated("no leases two minutes after the start: %s", w.standing())
			return w
		}
		<-time.After(3 * time.Second) // the leases from the start are shorter, and have ended by then
		for looks, short = 0, 0; looks < 5000; <-time.After(10 * time.Millisecond) {
			look(w, 2*time.Second)
		}
		return w
	})
	if len(broken) > 0 || short*10 > looks {
		t.Errorf("in %d of %d looks there were less than 2 s left; %s", short, looks, broken)
	}
	t.Logf("in %d of %d looks there were less than 2 s left", short, looks)
}

// After the barrier, every replica shows the write immediately.
func TestNoReplicaReturnsAValueAfterItsErasureIsSettled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.awaitLeases()
		slowest := time.Duration(0)
		for serial := range uint64(50) {
			writer := h.node(h.names()[serial%3])
			if err := writer.depositWithRetry(t.Context(), 0, serial+1, "value"); err != nil {
				t.Fatal(err)
			}
			erase := subject(serial+1, "")
			erase.Kind, erase.Fields[0].Record = command.Erase, nil
			_, index, err := writer.Propose(t.Context(), 0, []command.Command{erase})
			if err != nil {
				t.Fatal(err)
			}
			begin := time.Now()
			if err := h.node(h.names()[(serial+1)%3]).Settle(t.Context(), index); err != nil {
				t.Fatal(err)
			}
			slowest = max(slowest, time.Since(begin))
			for _, name := range h.names() {
				if got, err := h.node(name).readLeased(t.Context(), 0, serial+1); err != nil || got != "" {
					t.Fatalf("%s reads %q, %v after the erasure was settled", name, got, err)
				}
			}
		}
		t.Logf("the slowest of 50 barriers took %v", slowest)
	})
}

// aloneWithLease returns a node with one shard, whose lease uses a manual clock. A hook runs while a read copies records.
// The clock is atomic, because the goroutine that commits changes of the directory reads it too.
func aloneWithLease(t *testing.T) (r *rig, now *atomic.Int64, during *func()) {
	now, during = new(atomic.Int64), new(func())
	r = open(t, func(cfg *Config, _ *rig) {
		inner := cfg.Machine
		cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
			m, err := inner(id)
			return hookedMachine{m, during}, err
		}
		cfg.Uptime = func() time.Duration { return time.Duration(now.Load()) }
	})
	return r, now, during
}

// A read takes the lease's end before it copies the records, and checks the clock after the copy.
func TestALocalReadNeedsALeaseThatIsValidFromItsStartToItsEnd(t *testing.T) {
	r, now, during := aloneWithLease(t)
	m := r.groups.Group(1).Member()
	for name, c := range map[string]struct {
		until time.Duration
		then  func()
		index uint64
		want  bool
	}{
		"fine":                           {until: 11, want: true},
		"over":                           {until: 10},
		"none":                           {},
		"over during the copy":           {until: 11, then: func() { now.Store(11) }},
		"granted anew during the copy":   {until: 10, then: func() { m.Lease.Extend(100) }},
		"an index that is not applied":   {until: 11, index: 1 << 40},
		"an index that has been applied": {until: 11, index: 1, want: true},
	} {
		now.Store(10)
		m.Lease = lease.Holder{}
		m.Lease.Extend(c.until)
		*during = c.then
		var dst command.Records
		parts := []Part{{Tokens: make([]cloakroom.RecordToken, 2), Spans: dst.Extend(2), Index: c.index, Generation: 1}}
		reading := r.reader.reads.get()
		reading.init(r.reader, r.groups.Ready.Load(), cloakroom.Lease, parts, &dst)
		reading.readLeased(reading.pending)
		if got := reading.pending == 0; got != c.want {
			t.Errorf("%s: answered %v, want %v", name, got, c.want)
		}
		*during = nil
		r.reader.reads.put(reading)
	}
}

// If the lease expires while a read for another node copies records, the read is repeated on the leader. The repeat covers the tokens
// that the reply limit had cut off.
func TestARepeatedReadCoversTheTokensThatTheLimitCutOff(t *testing.T) {
	r, now, during := aloneWithLease(t)
	m := r.groups.Group(1).Member()
	m.Lease.Extend(5)
	*during = func() { now.Store(5) }
	var dst command.Records
	parts := []Part{{Tokens: make([]cloakroom.RecordToken, 3), Spans: dst.Extend(3)}}
	reading := r.reader.reads.get()
	reading.init(r.reader, r.groups.Ready.Load(), cloakroom.Lease, parts, &dst)
	parts[0].Spans = parts[0].Spans[:1] // as if the reply limit had cut it off
	reading.discard(0)
	if len(parts[0].Spans) != 3 {
		t.Errorf("%d spans for 3 tokens", len(parts[0].Spans))
	}
	reading.readLeased(reading.pending)
	if reading.pending != 1 || len(dst.Buf) != 0 {
		t.Errorf("open %b, %d bytes kept", reading.pending, len(dst.Buf))
	}
	r.reader.reads.put(reading)
}

// A part that waits for an index that no replica has does not delay the other parts.
func TestAPartThatAwaitsAnIndexDelaysNoOtherPart(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 2, nil)
		for shard := range cloakroom.ShardID(2) {
			if err := h.node("n1").depositWithRetry(t.Context(), shard, 1, "value"); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range h.names() {
			h.await("the value", func() (bool, string) {
				got, _ := h.node(name).readLeased(t.Context(), 1, 1)
				return got == "value", "not at " + name
			})
			for _, consistency := range []cloakroom.Consistency{cloakroom.Lease, cloakroom.Linearizable} {
				var dst command.Records
				token := []cloakroom.RecordToken{put(1, 0).Fields[0].Token}
				spans := dst.Extend(2)
				parts := []Part{{Shard: 0, Index: 1 << 40, Generation: 1, Tokens: token, Spans: spans[:1]},
					{Shard: 1, Index: 1 << 40, Generation: 9, Tokens: token, Spans: spans[1:]}}
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				h.node(name).ReadParts(ctx, consistency, parts, &dst)
				cancel()
				if !errors.Is(parts[0].Err, cloakroom.ErrUnavailable) || dst.At(0) != nil {
					t.Errorf("%s, level %d: an index to come: %q, %v", name, consistency, dst.At(0), parts[0].Err)
				}
				if parts[1].Err != nil || string(dst.At(1)) != "value" {
					t.Errorf("%s, level %d: an index of another generation: %q, %v", name, consistency, dst.At(1), parts[1].Err)
				}
			}
		}
	})
}

// A node without a replica of a shard reads from the leader. If the leader dies, it reads from any replica with a lease.
func TestANodeWithoutAReplicaReadsFromOthersEvenIfTheLeaderDies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 4, 3, nil)
		h.await("replicas stay where they are", func() (bool, string) { return h.placed(h.names()) })
		holders := map[string]bool{}
		for _, r := range h.node("n1").Directory().Shards[0].Replicas {
			holders[r.Node] = true
		}
		outside := ""
		for _, name := range h.names() {
			if !holders[name] {
				outside = name
			}
		}
		if err := h.node(outside).depositWithRetry(t.Context(), 0, 1, "value"); err != nil {
			t.Fatal(err)
		}
		if got, err := h.node(outside).readLeased(t.Context(), 0, 1); err != nil || got != "value" {
			t.Fatalf("%q, %v", got, err)
		}
		h.await("leases", func() (bool, string) {
			for name := range holders {
				s := (*h.node(name).groups.Shards.Load())[0]
				if m := s.Member(); m == nil || h.node(name).local.Uptime() >= m.Lease.Until() {
					return false, name
				}
				if got, _ := h.node(name).readLeased(t.Context(), 0, 1); got == "" {
					return false, name + " lacks the value"
				}
			}
			return true, ""
		})
		leader, _ := h.leaderOf(0)
		h.kill(leader)
		begin := time.Now()
		got, err := h.node(outside).readLeased(t.Context(), 0, 1)
		if err != nil || got != "value" {
			t.Fatalf("without the leader: %q, %v", got, err)
		}
		t.Logf("without the leader: after %v", time.Since(begin))
	})
}

// While no leader is there the replicas that are left go on answering.
func TestFollowersAnswerLeasedReadsRightAfterTheLeaderDies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		if err := h.node("n1").depositWithRetry(t.Context(), 0, 1, "value"); err != nil {
			t.Fatal(err)
		}
		h.awaitLeases()
		leader, others := h.leaderOf(0)
		for _, name := range others {
			h.await("the value", func() (bool, string) {
				got, err := h.node(name).readLeased(t.Context(), 0, 1)
				return err == nil && got == "value", name
			})
		}
		h.kill(leader)
		for end := time.Now().Add(time.Second); time.Now().Before(end); <-time.After(time.Millisecond) {
			for _, name := range others {
				begin := time.Now()
				if got, err := h.node(name).readLeased(t.Context(), 0, 1); err != nil || got != "value" {
					t.Fatalf("%s reads %q, %v", name, got, err)
				}
				if took := time.Since(begin); took > 500*time.Millisecond {
					t.Errorf("a read took %v", took)
				}
			}
		}
	})
}

// A replica that is far behind, as while it receives a snapshot, gets no lease. So no erasure waits for a lease that cannot be used.
func TestAReplicaThatIsFarBehindGetsNoLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 2, 1, nil)
		name, _ := h.leaderOf(0)
		n := h.node(name)
		m := n.groups.Group(1).Member()
		for serial := uint64(1); m.GrantIndex() <= maxLeaseLag; serial++ {
			if err := n.depositWithRetry(t.Context(), 0, serial, "value"); err != nil {
				t.Fatal(err)
			}
		}
		ask := func(applied uint64) wire.Code {
			var reply wire.LeaseReply
			n.readLeases.grant(t.Context(), name, &wire.LeaseRequest{Parts: []wire.LeasePart{
				{Group: 1, Generation: 1, Term: m.Replica.Term(), Applied: applied, Replica: m.WireID}}}, &reply)
			return reply.Parts[0].Code
		}
		if got := ask(0); got != wire.Unavailable {
			t.Errorf("far behind: %s", got)
		}
		if got := ask(m.GrantIndex() - 1); got != wire.OK {
			t.Errorf("near: %s", got)
		}
	})
}
