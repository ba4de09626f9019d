package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"
)

// SnapshotInfo describes a snapshot to [Config.SealSnapshot] and [Config.OpenSnapshot].
type SnapshotInfo struct {
	Group       string
	Generation  uint32
	Index, Term uint64 // position of the last entry in the snapshot
	View        View   // the state being encrypted; nil when decrypting
	Payload     int64  // bytes that View writes; 0 when decrypting
	CheckOnly   bool   // the snapshot is decrypted only to check its file, and no state is loaded from it
	// Signed says that the snapshot's own signature needs no check. Either the encrypted stream returns io.EOF only after it has
	// checked another signature of the cluster, or this process has just signed the snapshot, and loads no state from it.
	Signed bool
}

// encryptedView writes a view in encrypted form, for another replica or for the disk.
type encryptedView struct {
	view    View
	encrypt func(io.Writer, SnapshotInfo) (io.WriteCloser, error) // nil: no encryption
	info    SnapshotInfo
}

// size returns how many bytes writeTo will write, and sets info.Payload. sized computes the encrypted
// length from the payload's. If sized is nil, size encrypts the view once just to count the bytes.
func (s *encryptedView) size(sized func(int64) int64) (int64, error) {
	n, err := sizeOf(s.view)
	if err != nil || s.encrypt == nil {
		return n, err
	}
	s.info.Payload = n
	if sized != nil {
		return sized(n), nil
	}
	var count counter
	err = s.writeTo(&count)
	return int64(count), err
}

// sizeOf returns how many bytes a view writes. A view without a Size method is written to io.Discard.
func sizeOf(view View) (int64, error) {
	if v, ok := view.(interface{ Size() int64 }); ok {
		return v.Size(), nil
	}
	return view.WriteTo(io.Discard)
}

func (s *encryptedView) writeTo(w io.Writer) error {
	if s.encrypt == nil {
		_, err := s.view.WriteTo(w)
		return err
	}
	encrypted, err := s.encrypt(w, s.info)
	if err != nil {
		return fmt.Errorf("encrypt snapshot: %w", err)
	}
	if _, err := s.view.WriteTo(encrypted); err != nil {
		return fmt.Errorf("encrypt snapshot: %w", err)
	}
	return encrypted.Close()
}

// counter is a writer that only counts bytes.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// errSnapshotSize aborts a snapshot whose length differs from the announced one. Otherwise the receiver
// could mistake a part for the whole.
var errSnapshotSize = errors.New("snapshot is not as long as announced")

// exactWriter fails a write that exceeds the announced length.
type exactWriter struct {
	w    io.Writer
	left int64
}

func (e *exactWriter) Write(p []byte) (int, error) {
	if int64(len(p)) > e.left {
		return 0, errSnapshotSize
	}
	n, err := e.w.Write(p)
	e.left -= int64(n)
	return n, err
}

// done returns an error if fewer bytes were written than announced.
func (e *exactWriter) done() error {
	if e.left != 0 {
		return errSnapshotSize
	}
	return nil
}

// streamView runs write in a goroutine, and returns a reader of its output. Closing the reader stops
// write, waits for it, and releases view.
func streamView(view View, write func(io.Writer) error) io.ReadCloser {
	r, w := io.Pipe()
	stream := &viewReader{PipeReader: r, view: view, done: make(chan struct{})}
	go func() { // stopped by viewReader.Close
		defer close(stream.done)
		w.CloseWithError(write(w))
	}()
	return stream
}

// viewReader is the reading end of a view's stream.
type viewReader struct {
	*io.PipeReader
	view View
	done chan struct{}
	once sync.Once
}

func (v *viewReader) Close() error {
	v.once.Do(func() {
		v.PipeReader.Close()
		<-v.done
		v.view.Release()
	})
	return nil
}
