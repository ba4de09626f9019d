package importer

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"math"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/osfile"
	"cloakroom/internal/wholefile"
)

// Journal is the map: a CSV file of keys and pseudonyms that lets a second run skip the stored rows.
// It holds only acknowledged rows. While an import is unfinished, the file <map>.unfinished holds
// a secret seed, and the pseudonym of a key is
//
//	HMAC-SHA-256(seed, key), the first 16 bytes, in the form of a version-4 UUID
//
// So a resumed import gives every row the same pseudonym as the interrupted one, even if the map
// lost that row. When every outcome is known the seed is deleted. Without the map, the pseudonyms
// are then indistinguishable from random.
type Journal struct {
	path    string
	column  string
	file    *os.File
	resumed bool // the seed comes from an earlier run
	mac     hash.Hash
	hasher  hasher
	done    map[digest]cloakroom.Pseudonym // the map when it was opened
	sum     [sha256.Size]byte

	mu   sync.Mutex
	torn bool // the file ends in the middle of a row
}

const seedSuffix = ".unfinished"

// OpenJournal opens or creates the map at path for the given key column. It resumes an unfinished
// import. It refuses a map of another column, and a map that another import is writing.
func OpenJournal(path, column string, random io.Reader) (*Journal, error) {
	j, err := openJournal(path, column, random)
	if err != nil {
		if errors.As(err, new(*fs.PathError)) {
			return nil, fmt.Errorf("open map: %w", err)
		}
		return nil, fmt.Errorf("open map %s: %w", path, err)
	}
	return j, nil
}

func openJournal(path, column string, random io.Reader) (*Journal, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() || strings.HasPrefix(path, "/dev/std") {
		return nil, errors.New("it is not a regular file, and a second run must read the map")
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	j := &Journal{path: path, file: file, column: column, hasher: newHasher(), done: map[digest]cloakroom.Pseudonym{}}
	if err := j.start(random); err != nil {
		file.Close()
		return nil, err
	}
	return j, nil
}

func (j *Journal) start(random io.Reader) error {
	if err := osfile.Lock(j.file); err != nil {
		return errors.New("another import is writing it: wait for that one")
	}
	// Read the map first, so that a refused map leaves no seed behind.
	_, err := os.Stat(j.path + seedSuffix)
	j.resumed = err == nil
	good, err := j.each(j.remember)
	if err != nil {
		return err
	}
	seed, resumed, err := loadSeed(j.path+seedSuffix, random)
	if err != nil {
		return err
	}
	j.mac, j.resumed = hmac.New(sha256.New, seed), resumed
	return j.seekEnd(good)
}

func (j *Journal) remember(key []byte, id cloakroom.Pseudonym, line int) error {
	d := j.hasher.sum(key)
	if other, twice := j.done[d]; twice && other != id {
		return fmt.Errorf("%w: line %d repeats a key with another pseudonym", ErrResaved, line)
	}
	if !utf8.Valid(key) {
		return fmt.Errorf("%w: line %d is not UTF-8", ErrResaved, line)
	}
	j.done[d] = id
	return nil
}

// each calls visit for every person in the map. It returns the file offset after the last person,
// which excludes a row that a crash has cut short.
func (j *Journal) each(visit func(key []byte, id cloakroom.Pseudonym, line int) error) (good int64, _ error) {
	csv, err := rows.NewCSV(io.NewSectionReader(j.file, 0, math.MaxInt64), ',')
	if err != nil {
		return 0, err
	}
	errHeader := fmt.Errorf("its first line is not %s,%s: is it the map of another import", j.column, rows.PseudonymColumn)
	ours := false // the header names our key column; a map without people fits any column
	for n := 0; ; n++ {
		cells, line, _, err := csv.Record()
		if _, bad := err.(*rows.Fault); err == io.EOF {
			return good, nil
		} else if err != nil && !bad {
			return 0, err
		}
		id, person := personOf(cells)
		switch {
		case n == 0 && len(cells) == 2 && string(cells[1]) == rows.PseudonymColumn:
			ours = rows.Fold(string(cells[0])) == rows.Fold(j.column)
		case person && ours:
			good, err = csv.Offset(), visit(cells[0], id, line)
		case !person && j.resumed && !j.endsLine(csv.Offset()):
			return good, nil // a torn row; this import derives the same pseudonym again
		case n == 0 && len(cells) == 1 && bytes.HasSuffix(cells[0], []byte(rows.PseudonymColumn)):
			err = fmt.Errorf("%w: its separator is not a comma", ErrResaved)
		case !ours:
			err = errHeader
		case err == nil:
			err = fmt.Errorf("line %d is not a key and a pseudonym", line)
		}
		if err != nil {
			return 0, err
		}
	}
}

func personOf(cells [][]byte) (id cloakroom.Pseudonym, ok bool) {
	if len(cells) != 2 {
		return id, false
	}
	id, err := cloakroom.ParsePseudonym(cells[1])
	return id, err == nil
}

// endsLine reports whether the byte before offset is a line end.
func (j *Journal) endsLine(offset int64) bool {
	var last [1]byte
	_, err := j.file.ReadAt(last[:], offset-1)
	return err == nil && last[0] == '\n'
}

// seekEnd truncates the file to good bytes and prepares it for appending. It adds the header to an
// empty file, and a missing newline to any other.
func (j *Journal) seekEnd(good int64) error {
	if err := j.file.Truncate(good); err != nil {
		return err
	}
	if _, err := j.file.Seek(good, io.SeekStart); err != nil {
		return err
	}
	var text []byte
	switch {
	case good == 0:
		text = append(rows.AppendCell(nil, []byte(j.column)), ","+rows.PseudonymColumn+"\n"...)
	case !j.endsLine(good):
		text = []byte("\n")
	}
	_, err := j.file.Write(text)
	return err
}

// pinContext refuses a sealing context (see Config.Context) that differs from that of earlier runs. The file <map>.context holds
// one line: the name of the context's column, or nothing if the pseudonym is the context. The file is kept after the seed is
// deleted, because users also repeat a complete import, to add corrected or further rows.
func (j *Journal) pinContext(column string) error {
	path := j.path + ".context"
	text, err := os.ReadFile(path)
	first := strings.TrimSpace(string(text))
	switch {
	case errors.Is(err, fs.ErrNotExist), len(j.done) == 0 && !j.resumed:
		return wholefile.Replace(path, 0o600, []byte(column+"\n"))
	case err != nil || rows.Fold(first) == rows.Fold(strings.TrimSpace(column)):
		return err
	case first == "":
		return fmt.Errorf("nothing was sent: %s says that the first run had no --context-column, so leave it out", path)
	}
	return fmt.Errorf("nothing was sent: %s says that the first run had --context-column %q, so give it again", path, first)
}

// find looks a row up in the map as it was when it was opened.
func (j *Journal) find(row *rows.Row) (d digest, id cloakroom.Pseudonym, done bool) {
	if len(row.WrittenKey) > len(row.Key) {
		d = j.hasher.sum(row.WrittenKey)
		if id, done = j.done[d]; done {
			return d, id, true
		}
	}
	d = j.hasher.sum(row.Key)
	id, done = j.done[d]
	return d, id, done
}

// derivePseudonym returns the pseudonym of a new key. It is not safe for concurrent use.
func (j *Journal) derivePseudonym(key []byte) (id cloakroom.Pseudonym) {
	j.mac.Reset()
	j.mac.Write(key)
	copy(id[:], j.mac.Sum(j.sum[:0]))
	id.SetRandomForm()
	return id
}

// Write appends whole rows of acknowledged deposits. It does not buffer, so a killed process leaves
// whole rows. After a partial write, as on a full disk, it truncates the file to its previous size.
func (j *Journal) Write(rows []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.torn {
		return 0, io.ErrShortWrite
	}
	n, err := j.file.Write(rows)
	if err != nil && n > 0 {
		end, failed := j.file.Seek(-int64(n), io.SeekCurrent)
		j.torn = failed != nil || j.file.Truncate(end) != nil
		n = 0
	}
	return n, err
}

// finish syncs and closes the map. If complete is set, it removes the seed after the sync.
func (j *Journal) finish(complete bool) error {
	err := j.file.Sync()
	if err == nil && complete {
		err = os.Remove(j.path + seedSuffix)
	}
	if err = errors.Join(err, j.file.Close()); err != nil {
		return fmt.Errorf("finish map: %w", err)
	}
	return nil
}
