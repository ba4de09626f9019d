package search

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"

	"cloakroom/node/internal/fold"
	"cloakroom/securemem"
)

// The columns of a segment find parts of values. Each row has a signature of 256 bits, in which every gram (two or
// three adjacent characters, or one that can be a name) sets two bits. The signatures of a block of rows are stored transposed: a column
// holds the same bit of every row, and is encrypted as one cell.
const (
	columnCount = 256
	blockRows   = 4096 // most rows in a block, so that it takes 128 KiB of guarded memory
	maxColumns  = 24   // most columns that a query decrypts per block; more would hardly reduce the candidates
)

// shape says how a segment's rows are divided: the number of blocks, and the rows per block, which is a multiple of 64.
type shape struct{ blocks, rows int }

func shapeOf(rows int) shape {
	blocks := (rows + blockRows - 1) / blockRows
	return shape{blocks, (rows + 64*blocks - 1) / max(64*blocks, 1) * 64}
}

func (s *store) newColumns(rows int) (array, error) {
	shape := shapeOf(rows)
	return s.newArray(max(shape.rows/8, 0)+securemem.TagBytes, columnCount*shape.blocks)
}

// eachGram calls visit for each gram of form (see [fold.Value]), with its two signature bits and its number of characters.
func eachGram(form []byte, seed uint64, visit func(a, b byte, length int)) {
	const runeBits = 21
	mix := func(gram uint64, length int) {
		high, low := bits.Mul64(gram^seed, 0x9e3779b97f4a7c15)
		h := (high ^ low) * 0xff51afd7ed558ccd
		visit(byte(h>>56), byte(h>>48), length)
	}
	var last uint64 // the last three characters, 21 bits each
	for n := 0; len(form) > 0; {
		r, size := utf8.DecodeRune(form)
		if form = form[size:]; r == fold.Joint {
			continue
		}
		n++
		if r == fold.Gap {
			n = 0
		} else if fold.IsSyllable(r) {
			mix(uint64(r), 1)
		}
		last = (last<<runeBits | uint64(r)) & (1<<(3*runeBits) - 1)
		if n >= 2 {
			mix(last&(1<<(2*runeBits)-1), 2)
		}
		if n >= 3 {
			mix(last, 3)
		}
	}
}

// plainBlock is the signatures of a block, in guarded memory. For each 64 rows, it has one word of every column.
// So the bits of a row lie within 2 KiB, and stay in the processor's cache.
type plainBlock []byte

const signatureWords = columnCount * 8 // bytes of the signatures of 64 rows

// add sets the signature of a row.
func (p plainBlock) add(row int, form []byte, seed uint64) {
	words := (*[signatureWords]byte)(p[row/64*signatureWords:])
	at := row / 8 % 8
	bit := byte(1) << (row % 8)
	eachGram(form, seed, func(a, b byte, _ int) {
		words[8*int(a)+at] |= bit
		words[8*int(b)+at] |= bit
	})
}

// encryptBlock encrypts block b and clears its plaintext.
func (s *store) encryptBlock(columns *array, b int, block plainBlock, w *workspace) {
	securemem.Do(func() {
		for c := range columnCount {
			plain := w.cell[:0]
			for at := 8 * c; at < len(block); at += signatureWords {
				plain = binary.LittleEndian.AppendUint64(plain, binary.LittleEndian.Uint64(block[at:]))
			}
			s.encrypt(columns, columnCell(columns, c, b), plain, w)
		}
	})
	clear(block)
}

// columnCell returns the cell of a column in block b. Cells are ordered by column and then by block, so the
// cells that a query reads for one column are adjacent.
func columnCell(columns *array, column, b int) int { return column*(columns.count/columnCount) + b }

// appendColumns appends the columns that a value must have to contain those words. Triples
// come first, because they are rarer than pairs.
func appendColumns(columns, words []byte, seed uint64) []byte {
	var seen [columnCount]bool
	for _, wanted := range [...]int{3, 2, 1} {
		eachGram(words, seed, func(a, b byte, length int) {
			for _, c := range [...]byte{a, b} {
				if length == wanted && !seen[c] && len(columns) < maxColumns {
					columns, seen[c] = append(columns, c), true
				}
			}
		})
	}
	return columns
}

// appendContaining appends the rows that have all columns of each term in one of the fields: in order, starting at row
// from, and at most limit.
func (s *store) appendContaining(rows []int, seg *segment, fields []int, terms [][]byte, from, limit int, w *workspace) []int {
	total := seg.rows()
	shape := shapeOf(total)
	limit += len(rows)
	var all [blockRows / 64]uint64
	for b := from / shape.rows; b < shape.blocks; b++ {
		match, some := all[:shape.rows/64], true
		for i := range match {
			match[i] = ^uint64(0)
		}
		for k := 0; k < len(terms) && some; k++ {
			some = s.keepTerm(match, seg, fields, terms[k], b, w)
		}
		for i := 0; i < len(match) && some; i++ {
			for word := match[i]; word != 0; word &= word - 1 {
				if row := b*shape.rows + 64*i + bits.TrailingZeros64(word); row >= total || len(rows) == limit {
					return rows
				} else if row >= from {
					rows = append(rows, row)
				}
			}
		}
	}
	return rows
}

// keepTerm clears the bits of match whose rows in block b have the term in no field, and reports whether any is left.
func (s *store) keepTerm(match []uint64, seg *segment, fields []int, term []byte, b int, w *workspace) (left bool) {
	var inField, inAny [blockRows / 64]uint64
	for _, field := range fields {
		columns, some := &seg.fields[field].columns, true
		copy(inField[:], match)
		for k := 0; k < len(term) && some; k++ {
			some = intersect(inField[:len(match)], s.decrypt(columns, columnCell(columns, int(term[k]), b), w))
		}
		for i := 0; i < len(match) && some; i++ {
			inAny[i], left = inAny[i]|inField[i], true
		}
	}
	copy(match, inAny[:])
	return left
}

// intersect clears the bits of match that a column lacks, and reports whether any is left.
func intersect(match []uint64, column []byte) bool {
	var left uint64
	for i := range match {
		match[i] &= binary.LittleEndian.Uint64(column[8*i:])
		left |= match[i]
	}
	return left != 0
}
