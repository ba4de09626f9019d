package search

import (
	"cmp"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sort"

	"cloakroom"
	"cloakroom/node/internal/fold"
	"cloakroom/securemem"
)

// segment indexes some subjects of a shard as they were at one time. Its content never changes.
type segment struct {
	tokens array // one for each row, ascending
	fields []fieldIndex
}

// fieldIndex is the part of a segment for one field.
type fieldIndex struct {
	hashes  array // see hashes.go
	filter  filter
	columns array // see columns.go; empty unless the field is partial
}

func (g *segment) rows() int                     { return g.tokens.count }
func (g *segment) token(row int) cloakroom.Token { return cloakroom.Token(g.tokens.cell(row)) }

// rowAfter returns the first row whose record token is above the given one.
func (g *segment) rowAfter(after cloakroom.Token) int {
	if after == (cloakroom.Token{}) {
		return 0
	}
	return sort.Search(g.rows(), func(row int) bool { return compareTokens(g.token(row), after) > 0 })
}

func compareTokens(a, b cloakroom.Token) int {
	if c := cmp.Compare(binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:])); c != 0 {
		return c
	}
	return cmp.Compare(binary.BigEndian.Uint64(a[8:]), binary.BigEndian.Uint64(b[8:]))
}

func sortedSet(tokens []cloakroom.Token) []cloakroom.Token {
	slices.SortFunc(tokens, compareTokens)
	return slices.Compact(tokens)
}

// build makes a segment from the current values of the given subjects.
func (x *Index) build(ctx context.Context, replica Replica, fields []Field, subjects []cloakroom.Token) (_ *segment, err error) {
	g := &segment{fields: make([]fieldIndex, len(fields))}
	defer func() {
		if err != nil {
			x.free(g)
		}
	}()
	// Allocate everything first, so that a lack of memory shows before any work is done.
	if g.tokens, err = x.store.newArray(len(cloakroom.Token{}), len(subjects)); err != nil {
		return nil, err
	}
	for i, f := range fields {
		if g.fields[i].filter, err = x.store.newFilter(len(subjects)); err != nil {
			return nil, err
		}
		if g.fields[i].hashes, err = x.store.newHashes(len(subjects)); err == nil && f.Partial {
			g.fields[i].columns, err = x.store.newColumns(len(subjects))
		}
		if err != nil {
			return nil, err
		}
	}
	for row := range subjects {
		copy(g.tokens.cell(row), subjects[row][:])
	}
	for i := 0; i < len(fields) && len(subjects) > 0; i++ {
		if err := x.buildField(ctx, replica, fields[i], subjects, &g.fields[i]); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// buildField fills the hashes and columns of one field, block by block.
func (x *Index) buildField(ctx context.Context, replica Replica, f Field, subjects []cloakroom.Token, to *fieldIndex) error {
	ctx = securemem.WithAccount(ctx)
	pool := x.cfg.Memory.Pool()
	w, err := x.newWorkspace(ctx, pool.Get, []Field{f}, 0)
	if err != nil {
		return err
	}
	defer w.Close()
	shape := shapeOf(len(subjects))
	var block plainBlock
	if f.Partial {
		buffer, err := pool.More(ctx, columnCount*shape.rows/8)
		if err != nil {
			return err
		}
		defer buffer.Release()
		block = buffer.Bytes()
	}
	entries := make([]uint64, len(subjects))
	defer clear(entries)
	for row := range entries { // a subject without a value keeps this random hash, so that sizes reveal nothing
		entries[row] = rand.Uint64()
	}
	for b := range shape.blocks {
		first, end := b*shape.rows, min((b+1)*shape.rows, len(subjects))
		for from := first; from < end; from += readBatch {
			x.pacer.Yield()
			err := w.eachValue(replica, subjects[from:min(from+readBatch, end)], func(i int, value []byte) {
				entries[from+i] = w.Hash(value)
				if f.Partial {
					block.add(from+i-first, fold.Value(w.form[:0], value), x.grams)
				}
			})
			if err != nil {
				return err
			}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		if f.Partial {
			x.store.encryptBlock(&to.columns, b, block, &w)
		}
	}
	for row, hash := range entries {
		to.filter.add(hash)
		entries[row] = entryOf(hash, row)
	}
	x.store.encryptHashes(&to.hashes, entries, &w)
	return nil
}

// arrays returns all arrays of the segment.
func (g *segment) arrays() []*array {
	all := []*array{&g.tokens}
	for i := range g.fields {
		f := &g.fields[i]
		all = append(all, &f.hashes, &f.filter.words, &f.columns)
	}
	return all
}

func (x *Index) free(g *segment) {
	for _, a := range g.arrays() {
		x.store.free(a)
	}
}
