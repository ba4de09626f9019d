package replica

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"cloakroom"
)

const (
	// idleSweeps is after how many sweeps without traffic a dialled connection is closed. A former
	// leader needs no connections to its former followers.
	idleSweeps = 10
	// writeChunk limits the bytes of one write, so that sweep can see progress on a slow link.
	writeChunk = 64 << 10
	// maxRequest limits the bytes received between two responses, except for snapshots, because raft reads
	// a whole request onto the heap. It allows for two full requests of MaxAppendEntries entries each.
	maxRequest = 2 * 64 * (cloakroom.MaxEntryBytes + cloakroom.MaxEntryBytes/2)
	// snapshotRequest is the first byte of a request to install a snapshot
	// (raft's net_transport.go, v1.8.0).
	snapshotRequest = 2
)

var errLongRequest = errors.New("request is too long")

// trackedConn is an open connection of a replica that can tell whether it has stalled.
//
// Two operations must make progress: any write, and reading the rest of a request that has begun to
// arrive. raft reads a snapshot in its main loop, and cannot vote meanwhile. Waiting for the next
// request is not a stall, and neither is waiting for a response, which rpcTimeout limits.
type trackedConn struct {
	net.Conn
	streams *streams
	to      string // virtual address dialled; "" if accepted

	// Only the handler of an accepted connection uses these.
	begun  bool   // bytes of a request have arrived since the last response
	kind   byte   // the request's first byte
	length uint64 // bytes of the request so far

	ops     atomic.Uint64 // odd during an operation that must make progress
	moved   atomic.Uint64 // bytes, both ways
	reading atomic.Int32

	// Only sweep uses these: the counters at its last check.
	seenOps, seenMoved uint64
	idleCount          int // sweeps without traffic

	disconnecting, closing sync.Once
}

func (w *trackedConn) Read(p []byte) (int, error) {
	w.reading.Add(1)
	defer w.reading.Add(-1)
	if w.begun {
		w.ops.Add(1)
		defer w.ops.Add(1)
	}
	n, err := w.Conn.Read(p)
	w.moved.Add(uint64(n))
	if n > 0 && w.to == "" {
		if !w.begun {
			w.begun, w.kind, w.length = true, p[0], 0
		}
		w.length += uint64(n)
		if w.length > maxRequest && w.kind != snapshotRequest {
			w.disconnect()
			return 0, errLongRequest
		}
	}
	return n, err
}

func (w *trackedConn) Write(p []byte) (written int, err error) {
	w.ops.Add(1)
	defer w.ops.Add(1)
	for {
		n, err := w.Conn.Write(p[written:min(len(p), written+writeChunk)])
		written += n
		w.moved.Add(uint64(n))
		if err != nil || written == len(p) {
			if w.to == "" {
				w.begun = false
			}
			return written, err
		}
	}
}

// RemoteAddr never returns nil: raft's transport prints it.
func (w *trackedConn) RemoteAddr() net.Addr {
	if addr := w.Conn.RemoteAddr(); addr != nil {
		return addr
	}
	return virtual(w.to)
}

// Close is called by raft's transport when it is done with the connection, for
// an accepted one at the end of the goroutine that served it.
func (w *trackedConn) Close() error {
	w.disconnect()
	w.closing.Do(func() {
		if w.to == "" {
			w.streams.serving.Done()
		}
	})
	return nil
}

// disconnect closes the underlying connection, even while it is in use.
func (w *trackedConn) disconnect() {
	w.disconnecting.Do(func() {
		w.Conn.Close()
		w.streams.untrack(w)
	})
}

// poll is called by each sweep. It reports whether the connection has stalled since the last call, and
// whether it has been idle for more than idleSweeps.
func (w *trackedConn) poll() (stalled, idle bool) {
	ops, moved := w.ops.Load(), w.moved.Load()
	stalled = ops%2 == 1 && ops == w.seenOps && moved == w.seenMoved
	if moved == w.seenMoved {
		w.idleCount++
	} else {
		w.idleCount = 0
	}
	w.seenOps, w.seenMoved = ops, moved
	// A connection that waits for the response to a snapshot is not idle.
	return stalled, w.to != "" && w.idleCount > idleSweeps && w.reading.Load() == 0
}
