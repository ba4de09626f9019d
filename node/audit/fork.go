package audit

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
)

// FindFork compares two plain files that begin with the same entry. They fork if a node has gone on from an older state
// of its log, so that they have different entries with one number. FindFork then returns the path of the file with the
// later of those entries, and the offset of that entry. Otherwise it returns "".
func FindFork(pathA, pathB string) (path string, offset int64, _ error) {
	fileA, err := os.Open(pathA)
	if err != nil {
		return "", 0, err
	}
	defer fileA.Close()
	fileB, err := os.Open(pathB)
	if err != nil {
		return "", 0, err
	}
	defer fileB.Close()
	a := newEntryReader(fileA)
	b := newEntryReader(fileB)
	for a.line != nil && b.line != nil {
		switch {
		case a.seq < b.seq:
			a.next()
		case b.seq < a.seq:
			b.next()
		case bytes.Equal(a.line, b.line):
			a.next()
			b.next()
		case timeOf(a.line).After(timeOf(b.line)):
			return pathA, a.offset, nil
		default:
			return pathB, b.offset, nil
		}
	}
	return "", 0, errors.Join(a.lines.Err(), b.lines.Err())
}

// entryReader reads the whole entries of a plain file.
type entryReader struct {
	lines  *bufio.Scanner
	line   []byte // the current entry; nil at the end
	seq    uint64
	offset int64 // of line
	end    int64 // of the last line that was read
}

func newEntryReader(file io.Reader) *entryReader {
	r := &entryReader{lines: bufio.NewScanner(file)}
	r.lines.Buffer(nil, maxLine)
	r.next()
	return r
}

func (r *entryReader) next() {
	for r.lines.Scan() {
		r.line = r.lines.Bytes()
		r.offset = r.end
		r.end += int64(len(r.line)) + 1
		if _, head, whole := splitLine(r.line); whole {
			r.seq = head.Seq
			return
		}
	}
	r.line = nil
}
