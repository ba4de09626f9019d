package cluster

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/wire"
)

// hookedMachine is a state machine that calls a hook during each read.
type hookedMachine struct {
	Machine
	during *func()
}

func (m hookedMachine) Read(tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records) {
	m.Machine.Read(tokens, spans, dst)
	if *m.during != nil {
		(*m.during)()
	}
}

// Another node answered the first token of a part. This node reads the rest, and loses the leadership during the copy. Only the rest
// is requested again, so only the rest may be discarded. The answered record used to be lost.
func TestLosingLeadershipInAReadKeepsTheRecordsAlreadyFetched(t *testing.T) {
	var during func()
	c := open(t, func(cfg *Config, _ *rig) {
		inner := cfg.Machine
		cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
			m, err := inner(id)
			return hookedMachine{m, &during}, err
		}
	})
	g := c.groups.Group(1)
	m := g.Member()
	var dst command.Records
	parts := []Part{{Tokens: make([]cloakroom.RecordToken, 2), Spans: dst.Extend(2)}}
	r := c.reader.reads.get()
	r.init(c.reader, c.groups.Ready.Load(), cloakroom.Linearizable, parts, &dst)
	r.fill(0, []command.Span{{Len: 5}}, 0)
	during = func() { c.groups.SetMember(g, nil) }
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	r.readAsLeader(ctx, r.pending)
	c.groups.SetMember(g, m)
	if r.pending != 1 || r.done[0] != 1 || parts[0].Spans[0].Len != 5 {
		t.Errorf("open %b, %d done, spans %v; want 1, 1 and the first of 5 bytes", r.pending, r.done[0], parts[0].Spans)
	}
}

// A request that names one long record many times copies no more than the reply carries. A 78 KiB request used to copy 782 MiB.
func TestServingAHugeReadStopsAllocatingAtTheReplySizeLimit(t *testing.T) {
	r, _ := openReal(t, 64<<20)
	if _, _, err := r.Propose(t.Context(), 0, []command.Command{subject(1, strings.Repeat("x", 30_000))}); err != nil {
		t.Fatal(err)
	}
	tokens := make([]cloakroom.RecordToken, 5000)
	for i := range tokens {
		tokens[i] = put(1, 0).Fields[0].Token
	}
	request := wire.ReadRequest{Parts: []wire.ReadPart{
		{Group: 1, Generation: 1, Tokens: tokens}, {Group: 2, Generation: 1, Tokens: tokens[:1]},
	}}
	body := request.Append(nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	out, err := r.reader.serveRead(t.Context(), body)
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > 16<<20 {
		t.Errorf("%d MiB allocated", got>>20)
	}
	var reply wire.ReadReply
	if err := reply.Decode(out); err != nil {
		t.Fatal(err)
	}
	first, second := reply.Parts[0], reply.Parts[1]
	if n := len(first.Spans); first.Code != wire.OK || n == 0 || n > wire.MaxReadBytes/30_000 || len(second.Spans) != 0 {
		t.Errorf("%d and %d tokens answered, code %v", n, len(second.Spans), first.Code)
	}
}

// A read of several parts that exceeds the limit of one request or one reply is split into several requests.
func TestALongRemoteReadIsSplitIntoSeveralRequests(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 2, nil)
		for shard := range cloakroom.ShardID(2) {
			if err := h.node("n1").depositWithRetry(t.Context(), shard, 1, strings.Repeat("x", 100)); err != nil {
				t.Fatal(err)
			}
		}
		tokens := make([]cloakroom.RecordToken, 2*wire.MaxReadTokens+1)
		for i := range tokens {
			if i%2 == 0 {
				tokens[i] = put(1, 0).Fields[0].Token
			}
		}
		for _, name := range h.names() { // at least one of them is not the leader
			var dst command.Records
			parts := []Part{{Shard: 0, Tokens: tokens, Spans: make([]command.Span, len(tokens))},
				{Shard: 1, Tokens: tokens, Spans: make([]command.Span, len(tokens))}}
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			h.node(name).ReadParts(ctx, cloakroom.Linearizable, parts, &dst)
			cancel()
			for p := range parts {
				if parts[p].Err != nil {
					t.Fatalf("%s: %v", name, parts[p].Err)
				}
				for i, span := range parts[p].Spans {
					if want := uint32(100 * (1 - i%2)); span.Len != want {
						t.Fatalf("%s, part %d, token %d: %d bytes, want %d", name, p, i, span.Len, want)
					}
				}
			}
		}
	})
}
