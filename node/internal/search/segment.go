package search

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"cloakroom"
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

func (g *segment) rows() int { return g.tokens.count }
func (g *segment) token(row int) cloakroom.RecordToken {
	return cloakroom.RecordToken(g.tokens.cell(row))
}

// rowAfter returns the first row whose record token is above the given one.
func (g *segment) rowAfter(after cloakroom.RecordToken) int {
	if after == (cloakroom.RecordToken{}) {
		return 0
	}
	return sort.Search(g.rows(), func(row int) bool { return compareTokens(g.token(row), after) > 0 })
}

func compareTokens(a, b cloakroom.RecordToken) int {
	if c := cmp.Compare(binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:])); c != 0 {
		return c
	}
	return cmp.Compare(binary.BigEndian.Uint64(a[8:]), binary.BigEndian.Uint64(b[8:]))
}

func sortedSet(tokens []cloakroom.RecordToken) []cloakroom.RecordToken {
	slices.SortFunc(tokens, compareTokens)
	return slices.Compact(tokens)
}

// newSegment allocates a whole segment, so that a lack of memory shows before any work is done.
func (x *Index) newSegment(fields []Field, rows int) (_ *segment, err error) {
	g := &segment{fields: make([]fieldIndex, len(fields))}
	defer func() {
		if err != nil {
			x.free(g)
		}
	}()
	if g.tokens, err = x.store.newArray(len(cloakroom.RecordToken{}), rows); err != nil {
		return nil, err
	}
	for i, f := range fields {
		if g.fields[i].filter, err = x.store.newFilter(rows); err != nil {
			return nil, err
		}
		if g.fields[i].hashes, err = x.store.newHashes(rows); err == nil && f.Partial {
			g.fields[i].columns, err = x.store.newColumns(rows)
		}
		if err != nil {
			return nil, err
		}
	}
	return g, nil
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
