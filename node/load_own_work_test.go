package node_test

import (
	"bytes"
	"context"
	"io"
	"runtime"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/wait"
)

// noteReads makes the node's reads active until the test ends.
func (h *testNode) noteReads(ctx context.Context) {
	h.node.NoteRead()
	go func() { // ends with ctx
		for wait.For(ctx, 10*time.Millisecond) == nil {
			h.node.NoteRead()
		}
	}()
}

// On the fake clock, the work of a count is its calls to other nodes.
func TestCountingExpiringPeopleYieldsToReads(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // the time between two pauses depends on it
	sequentialBubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, shards: 8})
		for range 24 {
			s.deposit(ada)
		}
		h := s.nodes["n2"]
		count := func() time.Duration {
			<-time.After(5 * time.Second) // the pause between two counts
			began := time.Now()
			h.node.CountExpiring()
			return time.Since(began)
		}
		alone := count()
		h.noteReads(t.Context())
		if beside := count(); beside < alone*3/2 {
			t.Errorf("the count took %v beside reads and %v alone, want about three times as long", beside, alone)
		}
	})
}

func TestCheckingASnapshotYieldsToReadsAndLoadingDoesNot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		info := cluster.SnapshotInfo{Group: "shard 0", Generation: 1, Index: 42, Term: 7, Payload: 2}
		var file bytes.Buffer
		w := must[io.WriteCloser](t)(h.node.SealSnapshot(&file, info))
		must[int](t)(io.WriteString(w, "ab"))
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		h.noteReads(t.Context())
		for _, checkOnly := range []bool{true, false} {
			info.CheckOnly = checkOnly
			r := must[io.Reader](t)(h.node.OpenSnapshot(bytes.NewReader(file.Bytes()), info))
			must[int](t)(r.Read(make([]byte, 1)))
			began := <-time.After(100 * time.Millisecond) // stands for work
			rest := must[[]byte](t)(io.ReadAll(r))
			if paused := time.Since(began) > 0; paused != checkOnly || string(rest) != "b" {
				t.Errorf("CheckOnly %v: got %q, paused %v", checkOnly, rest, paused)
			}
		}
	})
}
