package search

import (
	"encoding/binary"
	"math"
	"slices"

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

func (s *store) encryptHashes(hashes *array, entries []uint64, w *workspace) {
	slices.Sort(entries)
	securemem.Do(func() {
		for i := range hashes.count {
			plain := w.cell[:0]
			for k := i * cellEntries; k < (i+1)*cellEntries; k++ {
				entry := uint64(noEntry)
				if k < len(entries) {
					entry = entries[k]
				}
				plain = binary.BigEndian.AppendUint64(plain, entry)
			}
			s.encrypt(hashes, i, plain, w)
		}
	})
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
