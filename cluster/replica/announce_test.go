package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestFollowersLearnOfACommitWithoutAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		<-time.After(3 * time.Second)
		for range 20 {
			index := g.write(g.peers["a"], 50)
			g.peers["a"].Announce()
			synctest.Wait()
			for name, p := range g.peers {
				if got := p.Progress(); got.Applied != index || got.Last != index {
					t.Fatalf("%s: got %+v, want %d as the last and the applied entry", name, got, index)
				}
			}
		}
	})
}

// raft commits whatever a follower has up to the index in a request, checked or not.
func TestANoticeCommitsOnlyWhatAFollowerAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStreams("at-a", nil)
		trans := newTransport(s, hclog.NewNullLogger())
		defer func() { s.disconnect(); trans.Close(); trans.notices.close(); s.serving.Wait() }()
		answer := func(term, index uint64, stored bool) func() {
			req := &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: index, Term: term}}}
			return func() { trans.noteAnswer("r-a", "at-a", req, &raft.AppendEntriesResponse{Success: stored}) }
		}
		announce := func(term, commit uint64) func() { return func() { trans.announce(term, commit) } }
		type notice struct{ term, position, commit uint64 }
		for _, step := range []struct {
			what string
			do   func()
			want notice
		}{
			{"nothing is committed", answer(2, 5, true), notice{}},
			{"the follower is behind", announce(2, 6), notice{}},
			{"it refuses the entry", answer(2, 6, false), notice{}},
			{"it catches up", answer(2, 9, true), notice{2, 9, 6}},
			{"it knows already", announce(2, 6), notice{}},
			{"the next commit", announce(2, 7), notice{2, 9, 7}},
			{"a new term", announce(4, 8), notice{}},
			{"a late answer of the old term", answer(2, 10, true), notice{}},
			{"an answer of the new term", answer(4, 11, true), notice{4, 11, 8}},
			{"a late commit of the old term", announce(2, 9), notice{}},
			{"after the end", func() { trans.notices.close(); trans.announce(4, 11) }, notice{}},
		} {
			step.do()
			synctest.Wait()
			var got notice
			select {
			case rpc := <-trans.NetworkTransport.Consumer():
				req := rpc.Command.(*raft.AppendEntriesRequest)
				got = notice{req.Term, req.PrevLogEntry, req.LeaderCommitIndex}
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			default:
			}
			if got != step.want {
				t.Errorf("%s: got %+v, want %+v", step.what, got, step.want)
			}
		}
	})
}
