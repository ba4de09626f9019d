package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/internal/wait"
)

// diskFile appends to a file by name. When the file was moved or deleted, by
// log rotation or by mistake, it starts a new one under the name.
type diskFile struct {
	path      string
	rotation  Rotation
	checkedAt time.Time    // when Write last checked the path; only the writer uses it
	size      atomic.Int64 // bytes that count towards the next rotation
	truncated atomic.Bool  // another process has truncated the file while it was open

	oldest  Anchor                 // see [Log.Start]
	kept    atomic.Pointer[Anchor] // see [Log.Start]
	trimmed chan struct{}          // see [Log.Trimmed]

	mu       sync.RWMutex // read-locked by Write and Sync; write-locked to switch files
	f        *os.File
	info     fs.FileInfo           // result of Stat when f was opened
	syncer   *syncer               // syncs f
	refused  time.Time             // when open last gave up waiting for logrotate to change the file's owner
	unsynced atomic.Pointer[error] // why a previous file may not be on disk; the next Sync reports it
}

// OpenFile opens the file at path for appending, and creates it with mode 0600 if necessary. It does
// not change the mode of an existing file. It also returns the head of the log, for [Config.After].
func OpenFile(path string) (File, Head, error) { return OpenRotating(path, Rotation{}) }

// OpenRotating is [OpenFile] for a file that rotates by itself.
func OpenRotating(path string, rotation Rotation) (File, Head, error) {
	if rotation.Logger == nil {
		rotation.Logger = slog.New(slog.DiscardHandler)
	}
	d := &diskFile{path: path, rotation: rotation, trimmed: make(chan struct{}, 1)}
	if err := d.open(); err != nil {
		return nil, Head{}, err
	}
	head, err := lastHead(d.f)
	if err == nil && head.Seq == 0 && d.info.Mode().IsRegular() { // nothing was written since a rotation
		head = d.files().lastHead()
	}
	if err != nil {
		return nil, Head{}, errors.Join(fmt.Errorf("open audit file: %w", err), d.syncer.close())
	}
	if d.info.Mode().IsRegular() {
		d.oldest = d.files().oldest()
	}
	return d, head, nil
}

// tailBytes is how much of a file's end is searched for the last complete line.
const tailBytes = 256 << 10

// lastHead returns the head that the last whole line of f states, the zero
// Head if there is none.
func lastHead(f *os.File) (Head, error) {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return Head{}, err
	}
	from := max(0, info.Size()-tailBytes)
	tail := make([]byte, info.Size()-from)
	if _, err := f.ReadAt(tail, from); err != nil && !errors.Is(err, io.EOF) {
		return Head{}, err
	}
	for len(tail) > 0 {
		tail = bytes.TrimSuffix(tail, []byte{'\n'})
		at := bytes.LastIndexByte(tail, '\n') + 1
		if _, head, ok := splitLine(tail[at:]); ok {
			return head, nil
		}
		tail = tail[:at]
	}
	return Head{}, nil
}

// openAppend opens path. A file that ends in the middle of a line, left by a
// crash, gets its newline first.
func openAppend(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open audit file: %w", err)
	}
	if err := endLine(f); err != nil {
		return nil, errors.Join(fmt.Errorf("open audit file: %w", err), f.Close())
	}
	return f, nil
}

func endLine(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() == 0 {
		return nil
	}
	var last [1]byte
	if _, err := f.ReadAt(last[:], info.Size()-1); err != nil {
		return err
	}
	if last[0] == '\n' {
		return nil
	}
	_, err = f.Write([]byte{'\n'})
	return err
}

const (
	// checkInterval is how long Write assumes that the path still names the open file. After a rename, logrotate takes
	// longer than that to start compressing the old file. Lines appended to it after that start could be lost.
	checkInterval = time.Millisecond
	// createWait is how long to wait for logrotate to create a missing file.
	createWait = 20 * time.Millisecond
	// ownerWait is how long to wait for logrotate to change the owner of a new file.
	ownerWait = 500 * time.Millisecond
)

func (d *diskFile) Write(lines []byte) (int, error) {
	if now := time.Now(); now.Sub(d.checkedAt) >= checkInterval {
		d.checkedAt = now
		_ = d.reopenIfMoved() // on failure keep writing to the old file; Sync reports the error
	}
	d.rotateIfFull(len(lines))
	return d.write(lines)
}

// write appends lines to the open file, and repeats them in the new file if a compressor may have
// missed them.
func (d *diskFile) write(lines []byte) (int, error) {
	n, missed, err := d.append(lines)
	if missed {
		d.repeat(lines)
	}
	return n, err
}

func (d *diskFile) append(lines []byte) (n int, missed bool, err error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	n, err = d.f.Write(lines)
	d.size.Add(int64(n))
	return n, err == nil && d.missed(), err
}

// Sync makes the written lines durable, and then reopens the file if it was moved.
func (d *diskFile) Sync() error {
	d.mu.RLock()
	err := d.syncer.sync()
	d.mu.RUnlock()
	err = errors.Join(err, d.reopenIfMoved())
	if former := d.unsynced.Swap(nil); former != nil {
		return errors.Join(err, *former)
	}
	return err
}

// reopenIfMoved switches files if the path no longer names the open file. It also logs a truncation.
func (d *diskFile) reopenIfMoved() error {
	d.mu.RLock()
	written := d.size.Load()
	there, err := os.Stat(d.path)
	replaced := err == nil && !os.SameFile(there, d.info)
	if err == nil && !replaced && there.Mode().IsRegular() && there.Size() < written {
		d.size.CompareAndSwap(written, there.Size())
		if !d.truncated.Swap(true) {
			d.rotation.Logger.Error(
				"audit file was truncated: take copytruncate out of logrotate's rule, because it loses entries",
				"file", d.path)
		}
	}
	d.mu.RUnlock()
	if errors.Is(err, fs.ErrNotExist) {
		_ = wait.For(context.Background(), createWait) // never fails
	} else if !replaced {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err = d.open(); errors.Is(err, fs.ErrPermission) && time.Since(d.refused) > time.Minute {
		// logrotate creates the file as root, and changes its owner a moment later.
		wait.Until(context.Background(), ownerWait, func() bool {
			err = d.open()
			return err == nil
		})
		if err != nil {
			d.refused = time.Now()
		}
	}
	return err
}

// open opens the path, and syncs and closes the previous file. d.mu is held.
func (d *diskFile) open() error {
	next, err := openAppend(d.path)
	if err != nil {
		return err
	}
	info, err := next.Stat()
	if err != nil {
		return errors.Join(fmt.Errorf("open audit file: %w", err), next.Close())
	}
	if d.f != nil {
		if err := errors.Join(d.syncer.sync(), d.syncer.close()); err != nil {
			d.unsynced.Store(&err)
		}
	}
	d.f = next
	d.info = info
	d.syncer = newSyncer(next, info)
	d.size.Store(info.Size())
	return nil
}

func (d *diskFile) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.syncer.close()
}
