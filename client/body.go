package client

import (
	"bytes"
	"io"
	"sync"
)

// body is a request body that reports when net/http has closed it, which may be after the answer has arrived (see
// [http.RoundTripper]). A call waits for that close before it returns, because a bulk load then reuses the body's memory.
type body struct {
	left   []byte
	closed sync.Once
	inUse  *sync.WaitGroup
	conn   *joiningConn // if not nil, it holds the header back until the first Read
}

func newBody(call *call, inUse *sync.WaitGroup) io.ReadCloser {
	if call.path == "/v1/resolve" || call.path == "/v1/search" {
		// net/http sends header and body in one write only for the reader types that it knows.
		// Those do not report when they are closed, but nothing changes the body of these calls afterwards.
		return io.NopCloser(bytes.NewReader(call.body))
	}
	inUse.Add(1)
	return &body{left: call.body, inUse: inUse}
}

func (b *body) Read(p []byte) (int, error) {
	if b.conn != nil {
		b.conn.inHeader.Store(false)
	}
	if len(b.left) == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.left)
	b.left = b.left[n:]
	return n, nil
}

func (b *body) Close() error {
	b.closed.Do(b.inUse.Done)
	return nil
}
