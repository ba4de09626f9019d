package audit

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// FileSet is the set of files of one log: the live file and the rotated ones.
type FileSet struct {
	Dir string
	// Live is the name of the file that is being written. Rotated files add "." or "-" and a
	// number or date to it. "": every file in Dir belongs to the log.
	Live string

	// compressed, if set, remembers a compressedFile for each path, because the first line of a bzip2 file takes 40 ms.
	compressed *sync.Map
}

type compressedFile struct {
	logFile
	info os.FileInfo
}

// describes reports whether info is of the remembered file, and that file has not changed.
func (c compressedFile) describes(info os.FileInfo) bool {
	return os.SameFile(c.info, info) && c.size == info.Size() && c.info.ModTime().Equal(info.ModTime())
}

// NoEntries names an empty file in the copy of a log. It shows that the log had no entries, and is not missing.
const NoEntries = "no-entries"

// IndexFolder names the folder beside a log that holds its [Index]. In the copy of a log, it is ignored.
const IndexFolder = "audit-index"

// StandbyFolder names the folder beside a log that holds the copy of another member's logs. It is ignored like
// [IndexFolder].
const StandbyFolder = "audit-standby"

// ErrNotRegular says that a log goes to a pipe or a device.
var ErrNotRegular = errors.New("it is not a regular file")

// CopyName returns the name for a copy of a file, given its handle from [FileSet.Files]. The name stays the same when
// the file is rotated. The name of a compressed file is that of the plain one with a "z" at its end.
func CopyName(handle string) string {
	id, _, _ := strings.Cut(handle, ":")
	return "audit.log." + filepath.Base(id)
}

// logFile describes one file of a log by its name and its first entry.
type logFile struct {
	name      string
	first     Head
	firstLine string // the part that its hash covers
	at        time.Time
	secondAt  time.Time // of the second entry; zero if there is none
	size      int64
	plain     bool // not compressed
	blanks    int  // empty lines before the first entry; they announce copies of the previous file's last entries
	loss      Loss // set if the first entry records one
}

// id identifies the bytes of a file, even after it was renamed.
func (v *logFile) id() string {
	id := fmt.Sprintf("%x", v.first.Hash[:16])
	if v.blanks > 0 {
		id += "r"
	}
	if !v.plain {
		id += "z"
	}
	return id
}

// Decompress returns the text of a file that may be compressed with gzip or bzip2.
func Decompress(file io.Reader) (text io.Reader, plain bool, err error) {
	r := bufio.NewReader(file)
	switch magic, err := r.Peek(2); {
	case err != nil && err != io.EOF:
		return nil, false, err
	case string(magic) == "\x1f\x8b":
		text, err = gzip.NewReader(r)
		return text, false, err
	case string(magic) == "BZ":
		return bzip2.NewReader(r), false, nil
	}
	return r, true, nil
}

// holds reports whether a file of that name belongs to the log.
func (s FileSet) holds(name string) bool {
	if name != filepath.Base(name) {
		return false
	}
	if s.Live == "" {
		return name != IndexFolder && name != StandbyFolder
	}
	rest, hasPrefix := strings.CutPrefix(name, s.Live)
	rotated := len(rest) > 1 && (rest[0] == '.' || rest[0] == '-') && rest[1] >= '0' && rest[1] <= '9'
	return hasPrefix && (rest == "" || rotated)
}

// open opens a file and reads its first entry. An empty file has the zero Head.
func (s FileSet) open(name string) (*os.File, logFile, error) {
	path := filepath.Join(s.Dir, name)
	v := logFile{name: name}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, v, ErrNotRegular // reading a pipe would take lines out of it
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, v, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, v, errors.Join(err, f.Close())
	}
	v.size = info.Size()
	if s.compressed != nil {
		known, _ := s.compressed.Load(path)
		if c, ok := known.(compressedFile); ok && c.describes(info) {
			return f, c.logFile, nil
		}
	}
	if err := v.readFirst(io.NewSectionReader(f, 0, 2*maxLine)); err != nil {
		return nil, v, errors.Join(err, f.Close())
	}
	if s.compressed != nil && !v.plain {
		s.compressed.Store(path, compressedFile{v, info})
	}
	return f, v, nil
}

func (v *logFile) readFirst(file io.Reader) error {
	text, plain, err := Decompress(file)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(io.LimitReader(text, maxLine))
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if covered, head, ok := splitLine(lines.Bytes()); ok {
			v.first = head
			v.firstLine = string(covered)
			v.at = timeOf(covered)
			v.plain = plain
			if loss, lost := parseLoss(covered, head); lost {
				v.loss = loss
			}
			v.secondAt = timeOfNext(lines)
			return nil
		}
		if len(lines.Bytes()) == 0 {
			v.blanks++
		} else if !bytes.HasPrefix(lines.Bytes(), []byte("{")) {
			err = errors.New("it is not an audit log in plain text, gzip or bzip2")
		}
	}
	if err != nil {
		return err
	}
	return lines.Err()
}

// timeOfNext returns the time of the next entry, or the zero time.
func timeOfNext(lines *bufio.Scanner) time.Time {
	for lines.Scan() {
		if covered, _, whole := splitLine(lines.Bytes()); whole {
			return timeOf(covered)
		}
	}
	return time.Time{}
}

// listFiles returns the files that have entries, oldest first, and a fault for each unreadable one.
func (s FileSet) listFiles(ctx context.Context) (list []logFile, faults []string) {
	add := func(name string) {
		f, v, err := s.open(name)
		if err == nil {
			err = f.Close()
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) { // a missing file shows up later, as a gap in the hash chain
			faults = append(faults, fmt.Sprintf("%s cannot be read: %v", name, err))
		} else if v.first.Seq > 0 {
			list = append(list, v)
		}
	}
	if s.Live != "" {
		add(s.Live) // first, so that a concurrent rotation lists the file twice instead of never
	}
	entries, err := os.ReadDir(s.Dir)
	for _, entry := range entries {
		if name := entry.Name(); name != s.Live && s.holds(name) && ctx.Err() == nil {
			add(name)
		}
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		faults = append(faults, fmt.Sprintf("the files cannot be listed: %v", err))
	}
	s.sortFiles(list)
	sameFile := func(a, b logFile) bool { return a.first == b.first && a.blanks == b.blanks }
	return slices.CompactFunc(list, sameFile), faults
}

// reopen opens a file that was listed, and may have another name by now.
func (s FileSet) reopen(ctx context.Context, name, id string) (*os.File, error) {
	if f := s.openIf(name, id); f != nil {
		return f, nil
	}
	list, _ := s.listFiles(ctx)
	if at := slices.IndexFunc(list, func(v logFile) bool { return v.id() == id }); at >= 0 {
		if f := s.openIf(list[at].name, id); f != nil {
			return f, nil
		}
	}
	return nil, errors.New("the file was deleted or compressed meanwhile: try again")
}

// openIf opens a file of the log if it has that id, and returns nil otherwise.
func (s FileSet) openIf(name, id string) *os.File {
	if !s.holds(name) {
		return nil
	}
	f, v, err := s.open(name)
	if err == nil && (v.first.Seq == 0 || v.id() != id) { // a file without entries cannot be identified
		f.Close()
		return nil
	}
	return f
}

// Files returns a handle for each file, oldest first. With it, [FileSet.Piece] finds the file even after a rename.
func (s FileSet) Files(ctx context.Context) (handles []string, err error) {
	list, faults := s.listFiles(ctx)
	if len(faults) > 0 {
		return nil, errors.New(faults[0])
	}
	for _, v := range list {
		handles = append(handles, v.id()+":"+v.name)
	}
	return handles, nil
}

// Handle returns the handle of one file, or "" if it cannot be read.
func (s FileSet) Handle(name string) string {
	f, v, err := s.open(name)
	if err != nil || f.Close() != nil {
		return ""
	}
	return v.id() + ":" + name
}

// Piece returns up to size bytes of a file as it is stored. A shorter result means the end of the file.
func (s FileSet) Piece(ctx context.Context, handle string, offset, size int64) ([]byte, error) {
	id, name, _ := strings.Cut(handle, ":")
	f, err := s.reopen(ctx, name, id)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, offset, size))
}
