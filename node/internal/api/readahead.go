package api

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// readAheadBytes is how much one system call reads: enough for a request with a few hundred ids and its
// header. net/http alone would read 4 KiB, and need a second call for the rest.
const readAheadBytes = 16 << 10

type readAheadBlock [readAheadBytes]byte

// readAheadBlocks is a pool of wiped blocks. A connection holds a block only while it has unread bytes in it,
// never while it waits.
var readAheadBlocks = sync.Pool{New: func() any { return new(readAheadBlock) }}

// readAhead reads a connection in large blocks. Only the reading goroutine may use it.
type readAhead struct {
	raw     syscall.RawConn // nil: use the connection's own Read
	rawRead func(fd uintptr) bool
	block   *readAheadBlock // unread bytes are in block[from:to]
	from    int
	to      int

	streak int       // requests that [direct.serve] has answered since a read last found the socket empty
	core   *coreTurn // of the current request, or nil; it ends when a read must wait

	into []byte // the destination of the current read
	n    int
	err  error
}

// attach enables read-ahead on c, if c and the operating system allow raw reads.
func (a *readAhead) attach(c net.Conn) {
	system, ok := c.(syscall.Conn)
	if !ok || !canRawRead {
		return
	}
	if raw, err := system.SyscallConn(); err == nil {
		a.raw = raw
		a.rawRead = a.once
	}
}

// read fills p from the block, or from c.
func (a *readAhead) read(c net.Conn, p []byte) (int, error) {
	if a.block != nil {
		return a.take(p), nil
	}
	if a.raw == nil || len(p) == 0 {
		a.core.leave() // the read may wait
		return c.Read(p)
	}
	a.into, a.n, a.err = p, 0, nil
	err := a.raw.Read(a.rawRead)
	a.into = nil
	switch {
	case err != nil:
		return 0, err
	case a.err != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", a.err)}
	case a.n == 0:
		return 0, io.EOF
	}
	return a.n, nil
}

// once reads from fd without waiting. It returns false if no data was available.
func (a *readAhead) once(fd uintptr) bool {
	var again bool
	if len(a.into) >= readAheadBytes/2 { // large enough by itself
		a.n, again, a.err = rawRead(fd, a.into)
	} else {
		a.block, a.from = readAheadBlocks.Get().(*readAheadBlock), 0
		a.to, again, a.err = rawRead(fd, a.block[:])
		a.n = a.take(a.into)
	}
	if again {
		a.streak = 0
		a.core.leave()
	}
	return !again
}

// take copies unread bytes from the block to p, and drops the block when it is empty.
func (a *readAhead) take(p []byte) int {
	n := copy(p, a.block[a.from:a.to])
	a.from += n
	if a.from == a.to {
		a.drop()
	}
	return n
}

// drop wipes the block and returns it to the pool.
func (a *readAhead) drop() {
	if a.block == nil {
		return
	}
	clear(a.block[:a.to])
	readAheadBlocks.Put(a.block)
	a.block = nil
}
