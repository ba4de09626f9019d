package search

import (
	"context"
	"encoding/binary"
	"math/bits"

	"cloakroom/securemem"
)

// rowSet has one bit for each row of a segment.
type rowSet []uint64

func newRowSet(rows int) rowSet   { return make(rowSet, (rows+63)/64) }
func (s rowSet) add(row int)      { s[row/64] |= 1 << (row % 64) }
func (s rowSet) has(row int) bool { return s[row/64]&(1<<(row%64)) != 0 }

func (s rowSet) count() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// The two segments that a merge reads.
const (
	oldSource = iota
	newSource
)

// run is some adjacent rows of one source that stay adjacent in the merged segment.
type run struct{ source, first, end int }

// merge makes one segment of the rows of old that are not outdated, and all rows of fresh. It reads no record. It
// writes every cell and filter anew, so the result does not show where a row came from.
func (x *Index) merge(ctx context.Context, fields []Field, old *segment, outdated rowSet, fresh *segment) (*segment, error) {
	sources := [2]*segment{oldSource: old, newSource: fresh}
	runs, rows := x.planMerge(old, outdated, fresh)
	defer clear(runs) // they reveal who has changed
	g, err := x.newSegment(fields, rows)
	if err != nil {
		return nil, err
	}
	row := 0
	for _, r := range runs {
		for from := r.first; from < r.end; from++ {
			x.yieldAt(row)
			copy(g.tokens.cell(row), sources[r.source].tokens.cell(from))
			row++
		}
	}
	for i := 0; i < len(fields) && rows > 0; i++ {
		if err := x.mergeField(ctx, fields[i], i, sources, runs, g); err != nil {
			x.free(g)
			return nil, err
		}
	}
	return g, nil
}

// planMerge returns the rows of the merged segment in the order of their record tokens, and their number.
func (x *Index) planMerge(old *segment, outdated rowSet, fresh *segment) (runs []run, rows int) {
	// Each outdated or fresh row ends at most one run of old rows. Growing the list would leave copies that nobody
	// clears.
	runs = make([]run, 0, outdated.count()+2*fresh.rows()+1)
	take := func(source, row int) {
		x.yieldAt(rows)
		rows++
		if last := len(runs) - 1; last >= 0 && runs[last].source == source && runs[last].end == row {
			runs[last].end++
			return
		}
		runs = append(runs, run{source, row, row + 1})
	}
	next := 0 // row of old
	takeOldUntil := func(end int) {
		for ; next < end; next++ {
			if !outdated.has(next) {
				take(oldSource, next)
			}
		}
	}
	for row := range fresh.rows() {
		takeOldUntil(old.rowAfter(fresh.token(row)))
		take(newSource, row)
	}
	takeOldUntil(old.rows())
	return runs, rows
}

// mergeField fills the part of a merged segment for the field at position i.
func (x *Index) mergeField(ctx context.Context, f Field, i int, sources [2]*segment, runs []run, to *segment) error {
	w, err := x.newWorkspace(ctx, x.cfg.Memory.Pool().Get, []Field{f}, 3*cellBytes)
	if err != nil {
		return err
	}
	for column := 0; f.Partial && column < columnCount && ctx.Err() == nil; column++ {
		x.mergeColumn(i, column, sources, runs, to, &w)
	}
	hashes := x.mergedHashes(i, sources, runs, to.rows(), &w)
	defer clear(hashes)
	w.Close() // the workers must not wait for guarded memory while this is held
	return x.writeHashes(ctx, f, hashes, &to.fields[i])
}

// mergedHashes returns the hash of each row of the merged segment.
func (x *Index) mergedHashes(field int, sources [2]*segment, runs []run, rows int, w *workspace) []uint64 {
	var from [2][]uint64
	for source, g := range sources {
		from[source] = x.store.readHashes(g, field, w, &x.pacer)
	}
	hashes := make([]uint64, 0, rows)
	for _, r := range runs {
		hashes = append(hashes, from[r.source][r.first:r.end]...)
	}
	clear(from[oldSource])
	clear(from[newSource])
	return hashes
}

// mergeColumn copies one bit of every signature, block by block. It needs three cells of w.extra.
func (x *Index) mergeColumn(field, column int, sources [2]*segment, runs []run, to *segment, w *workspace) {
	const pacedBlocks = 16
	var readers [2]columnReader
	for source, g := range sources {
		readers[source] = columnReader{
			store: &x.store, cells: &g.fields[field].columns, column: column, blockRows: shapeOf(g.rows()).rows,
			plain: w.extra[source*cellBytes:][:cellBytes],
		}
	}
	cells := &to.fields[field].columns
	shape := shapeOf(to.rows())
	plain := w.extra[2*cellBytes:][:shape.rows/8]
	var current run // the part of a run that is not copied yet
	copyBlock := func(b int) {
		clear(plain)
		for at, end := 0, min(shape.rows, to.rows()-b*shape.rows); at < end; {
			if current.first == current.end {
				current = runs[0]
				runs = runs[1:]
			}
			n := min(current.end-current.first, end-at)
			readers[current.source].copyTo(plain, at, current.first, n, w)
			current.first += n
			at += n
		}
		x.store.encrypt(cells, columnCell(cells, column, b), plain, w)
	}
	for first := 0; first < shape.blocks; first += pacedBlocks {
		x.pacer.Yield()
		securemem.Do(func() {
			for b := first; b < min(first+pacedBlocks, shape.blocks); b++ {
				copyBlock(b)
			}
		})
	}
}

// columnReader reads the bits of one column of a segment, in the order of their rows.
type columnReader struct {
	store             *store
	cells             *array
	column, blockRows int

	plain      []byte // guarded; the bits of one block
	first, end int    // the rows of that block
}

// copyTo copies the bits of n rows, beginning at row, into the zero bits of dst from bit at.
func (r *columnReader) copyTo(dst []byte, at, row, n int, w *workspace) {
	for n > 0 {
		if row >= r.end {
			b := row / r.blockRows
			copy(r.plain, r.store.decrypt(r.cells, columnCell(r.cells, r.column, b), w))
			r.first = b * r.blockRows
			r.end = r.first + r.blockRows
		}
		step := min(n, r.end-row)
		copyBits(dst, uint(at), r.plain, uint(row-r.first), uint(step))
		at += step
		row += step
		n -= step
	}
}

// copyBits copies n bits of src, beginning at bit from, into the zero bits of dst from bit to. Both have whole words.
func copyBits(dst []byte, to uint, src []byte, from, n uint) {
	for n > 0 {
		step := min(n, 64-to%64)
		some := binary.LittleEndian.Uint64(src[from/64*8:]) >> (from % 64)
		if from%64+step > 64 {
			some |= binary.LittleEndian.Uint64(src[from/64*8+8:]) << (64 - from%64)
		}
		some &= 1<<step - 1
		word := dst[to/64*8:]
		binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)|some<<(to%64))
		to += step
		from += step
		n -= step
	}
}
