package wal

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cluster/disk"

	"github.com/hashicorp/raft"
)

// A segment is one file of the log. Its name is its number, as 16 hex digits, and ".seg".
//
//	offset  bytes  what (little endian)
//	0       8      magic "ckseg001", or "ckseg002" if its checksums are signed
//	8       8      number, from 1
//	16      8      base: index of its first entry
//	24      4      1: the entries of earlier segments below the base stay valid;
//	               0: none of their entries does
//	28      4      zero
//	32      16     first half of SHA-256 over the identity
//	48      16     first half of SHA-256 over bytes 0 to 47
//	64      …      records, then zeros
//
// A segment always overrides the entries of earlier segments from its base on. So the log is truncated
// by creating a segment, which takes effect with one rename.
type segment struct {
	name   string // path of the file
	number uint64
	base   uint64
	keep   bool
	sum    [16]byte // checksum of the header; part of each record's checksum
	sign   Signer   // nil: the checksums are not signed

	f    disk.File // open only in the last segment
	size int       // size of the file in bytes
	// offsets holds the start of each record, followed by the end of the last one. It is guarded by
	// log.mu, and its writers also hold log.writeMu.
	offsets []uint32
	// verified holds a quick hash of each record that Open has verified; see [Store.GetLogs]. It does not change
	// afterwards.
	verified []uint64
}

// used returns the bytes of header and records.
func (g *segment) used() int { return int(g.offsets[len(g.offsets)-1]) }

// addOffset records the size of an entry that was appended to the segment.
func (g *segment) addOffset(entry *raft.Log) {
	g.offsets = append(g.offsets, uint32(g.used()+recordSize(entry)))
}

const (
	segmentMagic  = "ckseg001"
	segmentHeader = 64
	segmentSuffix = ".seg"
)

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

// hash returns the hash of the identity, which binds segments and snapshots to their replica.
func (id Identity) hash() []byte {
	text, err := json.Marshal(id)
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	sum := sha256.Sum256(text)
	return sum[:16]
}

func (g *segment) header(id Identity) []byte {
	h := make([]byte, segmentHeader)
	copy(h, g.sign.magic(segmentMagic))
	binary.LittleEndian.PutUint64(h[8:], g.number)
	binary.LittleEndian.PutUint64(h[16:], g.base)
	if g.keep {
		h[24] = 1
	}
	copy(h[32:], id.hash())
	sum := g.sign.apply(sha256.Sum256(h[:48]))
	copy(h[48:], sum[:16])
	return h
}

var errSegment = errors.New("header of a segment")

// decodeSegment decodes and verifies a segment's header. signed returns the Signer for the file's magic.
func decodeSegment(h []byte, id Identity, signed func(magic, plain string) (Signer, error)) (*segment, error) {
	if len(h) < segmentHeader {
		return nil, fmt.Errorf("%w: %w: short", ErrDamaged, errSegment)
	}
	sign, err := signed(string(h[:8]), segmentMagic)
	if err != nil {
		return nil, err
	}
	g := &segment{sign: sign, number: binary.LittleEndian.Uint64(h[8:]), base: binary.LittleEndian.Uint64(h[16:]), keep: h[24] == 1}
	if string(g.header(id)) != string(h[:segmentHeader]) || g.base == 0 {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, errSegment)
	}
	copy(g.sum[:], h[48:])
	return g, nil
}

// make creates the segment's file, with logs as its first entries and at least size bytes. The file
// appears atomically, and is durable when make returns nil.
func (g *segment) make(fsys disk.FS, dir string, id Identity, size int, logs []*raft.Log) error {
	g.name = filepath.Join(dir, segmentName(g.number))
	content := g.header(id)
	copy(g.sum[:], content[48:])
	g.offsets = []uint32{segmentHeader}
	for _, entry := range logs {
		content = g.appendRecord(content, entry, logs[0].Index)
		g.addOffset(entry)
	}
	size = max(size, len(content))
	temp := g.name + disk.TempSuffix
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	err = f.Allocate(int64(size))
	if err == nil {
		_, err = f.WriteAt(content, 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = fsys.Rename(temp, g.name)
	}
	if err != nil {
		fsys.Remove(temp) // best effort; the next Open removes it otherwise
		return errors.Join(err, f.Close())
	}
	if err := syncDir(fsys, dir); err != nil {
		return errors.Join(err, f.Close())
	}
	g.f, g.size = f, size
	return nil
}

// segmentNumbers returns the numbers of the segments in a folder, ascending.
func segmentNumbers(fsys disk.FS, dir string) ([]uint64, error) {
	entries, err := ownFiles(fsys, dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, entry := range entries {
		hex, ok := strings.CutSuffix(entry.Name(), segmentSuffix)
		if !ok {
			continue
		}
		var number uint64
		if _, err := fmt.Sscanf(hex, "%016x", &number); err != nil || segmentName(number) != entry.Name() {
			return nil, fmt.Errorf("%w: file %s", ErrDamaged, entry.Name())
		}
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return numbers, nil
}

// scan returns a segment's records up to the first invalid one, and the offset at which they end.
func scan(content []byte, g *segment) (records []record, used int) {
	used = segmentHeader
	for next := g.base; ; next++ {
		r, size, err := g.decodeRecord(content[used:])
		if err != nil || r.Index != next {
			return records, used
		}
		records = append(records, r)
		used += size
	}
}

// hasLaterWrite reports whether content has a valid record, after offset used, that was written after
// entry end+1 was durable. If so, that entry was lost and is not a torn write. Records of the same write
// as end+1 prove nothing, since any part of one write may be missing.
func hasLaterWrite(content []byte, g *segment, used int, end uint64) bool {
	for at := used; at+recordHeader <= len(content); at += 8 {
		r, _, err := g.decodeRecord(content[at:])
		if err == nil && r.first > end+1 {
			return true
		}
	}
	return false
}
