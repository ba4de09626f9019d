package search

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"cloakroom/internal/wait"
	"cloakroom/securemem"
)

// The hashes of a segment find equal values. Each row has an entry: the upper 32 bits of its value's hash, and
// then the row. The entries are sorted, and encrypted in cells of 32.
const (
	entryBytes  = 8
	cellEntries = 32
	noEntry     = math.MaxUint64 // fills the last cell
)

func entryOf(hash uint64, row int) uint64 { return hash&^math.MaxUint32 | uint64(row) }

func (s *store) newHashes(rows int) (array, error) {
	return s.newArray(cellEntries*entryBytes+securemem.TagBytes, (rows+cellEntries-1)/cellEntries)
}

// pacedEntries is how many entries are handled between two yields.
const pacedEntries = 64 * cellEntries

// writeHashes fills the hashes and the filter of a field. hashes has one element for each row, and is overwritten.
func (x *Index) writeHashes(ctx context.Context, f Field, hashes []uint64, to *fieldIndex) error {
	for row, hash := range hashes {
		hashes[row] = entryOf(hash, row)
	}
	sortEntries(hashes, &x.pacer)
	workers := workersFor(f, len(hashes), x.cfg.Memory.Pool().MaxBuffer())
	var filterMu sync.Mutex
	return x.inParallel(ctx, workers, func(ctx context.Context, worker int, pacer *wait.Pacer) error {
		w, err := x.newWorkspace(ctx, x.cfg.Memory.Pool().Get, []Field{f}, 0)
		if err != nil {
			return err
		}
		defer w.Close()
		for first := worker * pacedEntries; first < len(hashes); first += workers * pacedEntries {
			pacer.Yield()
			some := hashes[first:min(first+pacedEntries, len(hashes))]
			securemem.Do(func() {
				for at := 0; at < len(some); at += cellEntries {
					entries := some[at:min(at+cellEntries, len(some))]
					x.store.encryptEntries(&to.hashes, (first+at)/cellEntries, entries, &w)
					w.toFilterKeys(entries)
				}
			})
			filterMu.Lock()
			for keys := range slices.Chunk(some, cellEntries) {
				to.filter.add(keys)
			}
			filterMu.Unlock()
		}
		return nil
	})
}

func (s *store) encryptEntries(hashes *array, cell int, entries []uint64, w *workspace) {
	plain := w.cell[:0]
	for _, entry := range entries {
		plain = binary.BigEndian.AppendUint64(plain, entry)
	}
	for range cellEntries - len(entries) {
		plain = binary.BigEndian.AppendUint64(plain, noEntry)
	}
	s.encrypt(hashes, cell, plain, w)
}

// sortEntries sorts entries that are in the order of their rows. It is a radix sort on the four bytes
// of the hash, which takes a third of the time of [slices.Sort], and can yield.
func sortEntries(entries []uint64, pacer *wait.Pacer) {
	spare := make([]uint64, len(entries))
	defer clear(spare)
	from, to := entries, spare
	for shift := 32; shift < 64; shift += 8 {
		var next [256]int // for each value of the byte: first its count, then where its next entry goes
		for some := range slices.Chunk(from, pacedEntries) {
			pacer.Yield()
			for _, entry := range some {
				next[byte(entry>>shift)]++
			}
		}
		start := 0
		for value, count := range next {
			next[value] = start
			start += count
		}
		for some := range slices.Chunk(from, pacedEntries) {
			pacer.Yield()
			for _, entry := range some {
				to[next[byte(entry>>shift)]] = entry
				next[byte(entry>>shift)]++
			}
		}
		from, to = to, from
	}
}

// readHashes returns the hash of each row of a segment's field. Only their upper 32 bits count.
func (s *store) readHashes(g *segment, field int, w *workspace, pacer *wait.Pacer) []uint64 {
	const pacedCells = pacedEntries / cellEntries
	cells := &g.fields[field].hashes
	hashes := make([]uint64, g.rows())
	for first := 0; first < cells.count; first += pacedCells {
		pacer.Yield()
		securemem.Do(func() {
			for i := first; i < min(first+pacedCells, cells.count); i++ {
				for plain := s.decrypt(cells, i, w); len(plain) > 0; plain = plain[entryBytes:] {
					if entry := binary.BigEndian.Uint64(plain); entry != noEntry {
						hashes[uint32(entry)] = entry
					}
				}
			}
		})
	}
	return hashes
}

// appendEqual appends the rows whose value may have the given hash: in order, starting at row from, and at most
// limit.
func (s *store) appendEqual(rows []int, hashes *array, hash uint64, from, limit int, w *workspace) []int {
	first := entryOf(hash, from)
	limit += len(rows)
	for i, plain := s.findCell(hashes, first, w); i < hashes.count; i, plain = i+1, nil {
		if plain == nil {
			plain = s.decrypt(hashes, i, w)
		}
		for ; len(plain) > 0; plain = plain[entryBytes:] {
			switch entry := binary.BigEndian.Uint64(plain); {
			case entry < first:
			case entry == noEntry || entry>>32 != hash>>32 || len(rows) == limit:
				return rows
			default:
				rows = append(rows, int(uint32(entry)))
			}
		}
	}
	return rows
}

// findCell returns the first cell whose last entry is not below the given one, and its plaintext if the search
// ended on that cell. Hashes are uniform, so the first guesses interpolate, and about three are enough. Later
// guesses bisect, because many people can share one value.
func (s *store) findCell(hashes *array, entry uint64, w *workspace) (int, []byte) {
	const interpolations = 4
	low, high := 0, hashes.count
	below, above := uint64(0), uint64(noEntry)
	for guesses := 0; low < high; guesses++ {
		i := low + (high-low)/2
		if guesses < interpolations {
			i = min(low+int(float64(entry-below)/(float64(above-below)+1)*float64(high-low)), high-1)
		}
		plain := s.decrypt(hashes, i, w)
		switch first, last := binary.BigEndian.Uint64(plain), binary.BigEndian.Uint64(plain[len(plain)-entryBytes:]); {
		case last < entry:
			low, below = i+1, last
		case first < entry || i == low:
			return i, plain
		default:
			high, above = i, first
		}
	}
	return low, nil
}
