package audit

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A process can stall between checking the file's path and writing, while logrotate renames,
// compresses and deletes the file. There is no way to tell whether the compressor has read that
// write. So the writer repeats its lines in the new file, after an empty line, and readers skip the
// lines that they have already seen.

// missed reports whether a compressor may have missed the write that has just ended. If the file has
// not moved, this check also serves as the check before the next write. d.mu is held.
func (d *diskFile) missed() bool {
	now := time.Now()
	if now.Sub(d.checkedAt) < checkInterval || !d.info.Mode().IsRegular() {
		return false
	}
	there, err := os.Stat(d.path)
	replaced := err == nil && !os.SameFile(there, d.info)
	gone := errors.Is(err, fs.ErrNotExist)
	if !replaced && !gone {
		d.checkedAt = now
		return false
	}
	return !untouched(filepath.Dir(d.path), d.info)
}

// untouched reports whether a file is in dir, with no compressed copy such as NAME.gz beside it. A compressor creates
// that copy before it reads, so without one it cannot have begun to read the file.
func untouched(dir string, file fs.FileInfo) bool {
	entries, _ := os.ReadDir(dir) // on an error the result is false, which is the safe answer
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && os.SameFile(info, file) {
			isCopy := func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), entry.Name()+".") }
			return !slices.ContainsFunc(entries, isCopy)
		}
	}
	return false
}

// repeat writes lines again, to the file that is now at the path. The next Sync reports a failure.
func (d *diskFile) repeat(lines []byte) {
	lines = append([]byte{'\n'}, lines...)
	for again := true; again; {
		d.checkedAt = time.Now()
		err := d.reopenIfMoved()
		if err == nil {
			_, again, err = d.append(lines)
		}
		if err != nil {
			d.mu.RLock()
			err = errors.Join(err, endLine(d.f))
			d.mu.RUnlock()
			d.unsynced.Store(&err)
			return
		}
	}
}

// maxRepeated bounds the lines of one write that a reader recognises. A write has one line
// for each request that waits.
const maxRepeated = 1 << 16

// repeats recognises the lines that the writer has repeated.
type repeats struct {
	hashes   [][sha256.Size]byte // hashes of the latest entries, up to the head of the chain
	expected bool                // no new entry has come since an empty line
	last     uint64              // number of the last copy since that line; 0: none
}

// skip reports whether a line is empty, or is an exact copy of a recent entry that follows an empty
// line. Copies must come in order. The caller passes every line to skip before it advances c.
//
// Lines repeat because logrotate may compress a file during a write to it. The writer cannot tell
// whether the compressed file has those lines, so it writes them again to the new file.
func (r *repeats) skip(c *chain, line []byte) bool {
	if len(r.hashes) == 2*maxRepeated {
		r.hashes = append(r.hashes[:0], r.hashes[maxRepeated:]...)
	}
	if n := len(r.hashes); n == 0 || r.hashes[n-1] != c.head.Hash {
		r.hashes = append(r.hashes, c.head.Hash)
	}
	if len(line) == 0 {
		r.expected = true
		r.last = 0
	} else if r.expected {
		r.expected = r.known(c, line)
	}
	return r.expected
}

// known reports whether a line is an exact copy of a recent entry, and directly follows the previous copy, if any.
func (r *repeats) known(c *chain, line []byte) bool {
	covered, stated, whole := splitLine(line)
	if !whole || stated.Seq > c.head.Seq || c.head.Seq-stated.Seq >= uint64(len(r.hashes)-1) {
		return false
	}
	if r.last != 0 && stated.Seq != r.last+1 {
		return false
	}
	r.last = stated.Seq
	at := len(r.hashes) - 1 - int(c.head.Seq-stated.Seq)
	before := newChain(Head{Seq: stated.Seq - 1, Hash: r.hashes[at-1]})
	return r.hashes[at] == stated.Hash && before.next(covered) == stated
}
