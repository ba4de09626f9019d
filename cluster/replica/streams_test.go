package replica

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A thousand leader changes leak nothing.
func TestAThousandLeaderChangesLeaveNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		names := []string{"a", "b", "c"}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		turn := func(times int) {
			for range times {
				lead := g.leader() // on a busy machine an election may pick another leader
				next := g.peers[names[(slices.Index(names, lead.name)+1)%3]]
				if err := lead.TransferLead(ctx, next.self); err == nil {
					g.await("another one leads", func() bool { return next.Leads() || g.leader() != lead })
				} else if ctx.Err() != nil {
					t.Fatalf("transfer: %v", err)
				}
			}
		}
		mapped := func() (n int) {
			for _, p := range g.peers {
				n += p.mem.now()
			}
			return n
		}
		turn(20)
		goroutines, bytes, lines := runtime.NumGoroutine(), mapped(), g.net.alive()
		turn(1000)
		g.proposeUntilAcked(100)
		await(t, "goroutines and connections are as many as before", func() bool {
			return runtime.NumGoroutine() <= goroutines && g.net.alive() <= lines
		})
		if now := mapped(); now > bytes {
			t.Errorf("mapped: got %d bytes, want %d", now, bytes)
		}
		g.same("a", "b", "c")
	})
}

// streamPair returns the two ends of a direct connection.
func streamPair(t *testing.T) (dialled, accepted *trackedConn, near, far *streams) {
	a, b := net.Pipe()
	near, far = newStreams("at-a", nil), newStreams("at-b", nil)
	dialled, accepted = near.track(a, "at-b"), far.track(b, "")
	t.Cleanup(func() { dialled.Close(); accepted.Close(); near.Close(); far.Close() })
	return dialled, accepted, near, far
}

func closed(w *trackedConn) bool {
	w.Conn.SetReadDeadline(time.Unix(1, 0))
	_, err := w.Conn.Read(make([]byte, 1))
	return errors.Is(err, io.ErrClosedPipe)
}

// A write that makes no progress is cut at the second check. A slow write is not.
func TestStalledWriteIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialled, accepted, near, _ := streamPair(t)
		done := make(chan error, 1)
		go func() {
			_, err := dialled.Write(make([]byte, 10*writeChunk))
			done <- err
		}()
		near.sweep()
		for range 5 { // slow, but with progress
			io.ReadFull(accepted.Conn, make([]byte, writeChunk))
			synctest.Wait()
			near.sweep()
		}
		select {
		case err := <-done:
			t.Fatalf("a write that moves: %v", err)
		default:
		}
		near.sweep()
		if err := <-done; err == nil {
			t.Error("a stalled write: got no error")
		}
	})
}

// A request that stalls halfway is cut. The pause between two requests may be long.
func TestStalledRequestIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialled, accepted, _, far := streamPair(t)
		done := make(chan error, 1)
		read := func() {
			go func() {
				_, err := accepted.Read(make([]byte, 10))
				done <- err
			}()
			synctest.Wait()
		}
		read()
		for range 20 {
			far.sweep()
		}
		dialled.Write([]byte("beg"))
		if err := <-done; err != nil {
			t.Fatalf("waiting for a request: %v", err)
		}
		go io.ReadFull(dialled, make([]byte, 3))
		accepted.Write([]byte("ans")) // the answer ends the request
		read()
		for range 20 {
			far.sweep()
		}
		dialled.Write([]byte("beg"))
		if err := <-done; err != nil {
			t.Fatalf("waiting for the next request: %v", err)
		}
		read() // the rest does not come
		far.sweep()
		far.sweep()
		if err := <-done; err == nil {
			t.Error("half a request: got no error")
		}
	})
}

// An idle connection is closed after a while, unless an answer is pending on it.
func TestAnIdleConnectionIsClosedUnlessAnAnswerIsPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialled, _, near, _ := streamPair(t)
		for range idleSweeps {
			near.sweep()
		}
		if closed(dialled) {
			t.Fatal("gone early")
		}
		near.sweep()
		near.sweep()
		if !closed(dialled) || near.dialled("at-b") {
			t.Error("still there")
		}
		waiting, _, near, _ := streamPair(t)
		done := make(chan error, 1)
		go func() {
			_, err := waiting.Read(make([]byte, 1))
			done <- err
		}()
		synctest.Wait()
		for range 5 * idleSweeps {
			near.sweep()
		}
		synctest.Wait()
		select {
		case err := <-done:
			t.Errorf("one that waits for an answer: %v", err)
		default:
		}
	})
}

// A replica that is cut off makes no connection and takes none.
func TestDisconnectedStreamsNeitherDialNorAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		s := newStreams("at-a", n.open("at-a"))
		other := n.open("at-b")
		s.disconnect()
		if _, err := s.Dial("at-b", time.Second); !errors.Is(err, errDisconnected) {
			t.Errorf("dial: got %v, want cut off", err)
		}
		if _, err := s.Dial("at-a", time.Second); !errors.Is(err, errDisconnected) {
			t.Errorf("dial to itself: got %v, want cut off", err)
		}
		conn, err := other.Dial("at-a", time.Second)
		if err == nil {
			if _, err = conn.Read(make([]byte, 1)); err == nil {
				t.Error("a connection was taken")
			}
			conn.Close()
		}
		s.Close()
		s.serving.Wait()
		if _, err := s.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("accept: got %v, want closed", err)
		}
	})
}

// A stale, dead connection costs one retry, not a commit timeout or an election.
func TestDeadConnectionIsDialledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b")
		a := g.peers["a"]
		g.write(a, 50)
		<-time.After(time.Second)
		for range 10 {
			g.net.cut("at-a", "at-b")
			g.net.heal("at-a", "at-b")
			begin := time.Now()
			g.write(a, 50)
			if d := time.Since(begin); d > 20*time.Millisecond {
				t.Fatalf("a write over a dead connection took %v", d)
			}
		}
	})
}

// Heartbeats and entries share one connection per follower, and the founder keeps no other connection.
func TestOneConnectionForEachFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		for range 200 {
			g.write(g.peers["a"], 50)
		}
		if n := len(g.peers["a"].streams.conns); n != 2 {
			t.Errorf("wires of the leader: got %d, want 2", n)
		}
		<-time.After(20 * time.Second)
		if n := g.net.alive(); n != 2 {
			t.Errorf("connections: got %d, want 2", n)
		}
		if n := len(g.peers["a"].streams.conns); n != 2 {
			t.Errorf("wires of the leader: got %d, want 2", n)
		}
	})
}

// Entries and heartbeats for a peer wait briefly for each other. After that, they open a second connection.
func TestAppendEntriesWaitsAWhileBeforeOpeningASecondConnection(t *testing.T) {
	for name, test := range map[string]struct {
		busy        time.Duration // how long the first is under way
		connections int
	}{"a moment": {50 * time.Millisecond, 1}, "long": {time.Second, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStreams("at-a", nil)
				trans := newTransport(s, hclog.NewNullLogger())
				defer func() { s.disconnect(); trans.Close(); s.serving.Wait() }()
				answers := make(chan error, 2)
				ask := func(term uint64) {
					req := &raft.AppendEntriesRequest{Term: term}
					answers <- trans.AppendEntries("r-a", "at-a", req, new(raft.AppendEntriesResponse))
				}
				go ask(1)
				first := <-trans.NetworkTransport.Consumer()
				go ask(2)
				<-time.After(test.busy)
				synctest.Wait()
				if n := len(s.conns); n != 2*test.connections { // both ends are here
					t.Errorf("connections: got %d, want %d", n/2, test.connections)
				}
				first.Respond(new(raft.AppendEntriesResponse), nil)
				second := <-trans.NetworkTransport.Consumer()
				second.Respond(new(raft.AppendEntriesResponse), nil)
				for range 2 {
					if err := <-answers; err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// By default, raft handles heartbeats concurrently with its main loop (raft issue 695).
func TestHeartbeatsGoThroughTheMainLoop(t *testing.T) {
	s := newStreams("at-a", nil)
	trans := newTransport(s, hclog.NewNullLogger())
	defer func() { s.disconnect(); trans.Close(); s.serving.Wait() }()
	trans.SetHeartbeatHandler(func(raft.RPC) { t.Error("a heartbeat was handled beside the main loop") })
	answer := make(chan error, 1)
	go func() {
		req := &raft.AppendEntriesRequest{Term: 3, RPCHeader: raft.RPCHeader{Addr: []byte("at-b")}}
		answer <- trans.AppendEntries("r-a", "at-a", req, new(raft.AppendEntriesResponse))
	}()
	rpc := <-trans.NetworkTransport.Consumer()
	if req, ok := rpc.Command.(*raft.AppendEntriesRequest); !ok || req.Term != 3 {
		t.Errorf("main loop: got %+v, want the heartbeat", rpc.Command)
	}
	rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
	if err := <-answer; err != nil {
		t.Error(err)
	}
}

// A follower that rejects everything must not be sent snapshots without a pause.
func TestSnapshotsToOnePeerAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStreams("at-a", nil)
		trans := newTransport(s, hclog.NewNullLogger())
		defer func() { s.disconnect(); trans.Close(); s.serving.Wait() }()
		begin := time.Now()
		for range 5 {
			trans.InstallSnapshot("r-b", "at-b", &raft.InstallSnapshotRequest{}, new(raft.InstallSnapshotResponse), strings.NewReader(""))
		}
		if d := time.Since(begin); d < 4*snapshotPause || d > 5*snapshotPause {
			t.Errorf("five snapshots in %v, want %v between them", d, snapshotPause)
		}
	})
}

// An unreachable peer is logged once a minute, and not as a fault of this node: it may have been shut down on purpose.
func TestRepeatedRaftLogMessagesAreLoggedOnceAMinute(t *testing.T) {
	var out bytes.Buffer
	logger, sink := raftLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})), "shard 3")
	lines := func() int { return strings.Count(out.String(), "\n") }
	for range 100 {
		logger.Error("failed to heartbeat to", "peer", "at-b")
		logger.Warn("heartbeat timeout reached, starting election")
		logger.Warn("failed to get previous log") // routine
		logger.Error("peer has newer term, stopping replication")
		logger.Info("entering follower state")
	}
	if lines() != 4 || !strings.Contains(out.String(), "shard 3") || strings.Count(out.String(), "level=DEBUG") != 4 {
		t.Errorf("got %s, want each once, with the group, for whoever looks closer", out.String())
	}
	for range quietTicks {
		sink.tick()
	}
	logger.Error("failed to heartbeat to", "peer", "at-b")
	if lines() != 5 {
		t.Errorf("a minute later: got %d lines, want 5", lines())
	}
	logger.Error("failed to commit logs")
	if !strings.Contains(out.String(), "level=ERROR") {
		t.Error("an error of this node is no error")
	}
	sink.mute()
	logger.Error("transport shutdown")
	if lines() != 6 {
		t.Error("it speaks of its own end")
	}
}

// No-ops and barriers never reach the state machine. An idle follower still counts as caught up, unless it has entries left to apply.
func TestAFollowerCountsAsCaughtUpOnlyOnceItHasAppliedTheCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a, b := g.peers["a"], g.peers["b"]
		caughtUp := func() bool {
			at := a.Progress()
			return b.Progress().CaughtUp(at, 0)
		}
		for range 5 {
			g.write(a, 50)
			a.ProposeNoop()
			a.ProposeNoop()
			g.await("b has caught up", caughtUp)
			if at := a.Progress(); at.Applied != at.Commit || at.Last < at.Commit || at.Term != a.Term() {
				t.Errorf("progress of an idle leader: %+v", at)
			}
		}
		gate := make(chan struct{})
		b.ledger.gate.Store(&gate)
		before := b.Progress().Applied
		index := g.write(a, 50)
		a.ProposeNoop()
		a.ProposeNoop()
		<-time.After(5 * time.Second)
		if p := b.Progress(); p.Applied >= index || p.Applied < before || p.Commit < index {
			t.Errorf("its machine still works: got %+v, want applied below %d", p, index)
		}
		if caughtUp() {
			t.Error("caught up before its machine is")
		}
		close(gate)
		g.await("b has caught up", caughtUp)
		if old := (Progress{Term: 1, Applied: 100}); old.CaughtUp(Progress{Term: 2, Commit: 50}, 0) {
			t.Error("one that follows an older leader has caught up")
		}
		if p := (Progress{Term: 2, Applied: 90}); !p.CaughtUp(Progress{Term: 2, Commit: 100}, 10) || p.CaughtUp(Progress{Term: 2, Commit: 101}, 10) {
			t.Error("lag")
		}
	})
}

// ProposeNoop tells the followers of the last commit immediately, and does not block.
func TestProposeNoopTellsFollowersOfTheLastCommitImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		<-time.After(3 * time.Second)
		begin := time.Now()
		g.write(g.peers["a"], 50)
		g.peers["a"].ProposeNoop()
		synctest.Wait()
		if lost := g.lost(g.peers["b"]); len(lost) > 0 || time.Since(begin) > 0 {
			t.Errorf("after %v a follower lacks %v", time.Since(begin), lost)
		}
		last := g.peers["b"].Progress().Last
		g.peers["b"].ProposeNoop() // not the leader: nothing
		synctest.Wait()
		if now := g.peers["a"].Progress().Last; now != last {
			t.Error("a follower's nudge made an entry")
		}
		// A group of one has no follower to tell.
		h := newGroup(t, nil, "x")
		before := h.peers["x"].Progress().Last
		h.peers["x"].ProposeNoop()
		synctest.Wait()
		if now := h.peers["x"].Progress().Last; now != before {
			t.Errorf("a nudge of one: last entry %d, was %d", now, before)
		}
	})
}
