package search

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"cloakroom/securemem"
)

// The whole values of a long list would not fit into guarded memory. So Sort compares one piece of each loose
// form at a time, and decrypts a value again only if it is equal to another so far.
const (
	pieceBytes  = 32
	sortedBytes = 256 // values that are equal up to here count as equal
)

// Sort sorts items by the loose forms of their values: ascending if order is 1, descending if it is -1. Items with
// equal values are sorted by tie, and those without a value come last. Each item must be less than count. value
// is called inside [securemem.Do], and returns nil for an item without a value.
func (q *Query) Sort(ctx context.Context, items []int, count, order int, value func(item int) ([]byte, error), tie func(a, b int) int) error {
	buffer, err := q.index.cfg.Memory.Pool().More(ctx, max(count, 1)*pieceBytes)
	if err != nil {
		return err
	}
	defer buffer.Release()
	s := sorter{query: q, pieces: buffer.Bytes(), order: order, value: value, tie: tie}
	securemem.Do(func() { err = s.sort(items, 0) })
	return err
}

type sorter struct {
	query  *Query
	pieces []byte // guarded; filled up with zeros, which no loose form has
	order  int
	value  func(item int) ([]byte, error)
	tie    func(a, b int) int
}

func (s *sorter) piece(item int) []byte { return s.pieces[item*pieceBytes:][:pieceBytes] }

// sort sorts items whose forms are equal up to offset.
func (s *sorter) sort(items []int, offset int) error {
	for _, item := range items {
		value, err := s.value(item)
		if err != nil {
			return err
		}
		piece, form := s.piece(item), bytes.Trim(s.query.LooseForm(value), " ")
		clear(piece[copy(piece, form[min(offset, len(form)):]):])
		if value == nil && s.order > 0 {
			piece[0] = 0xff // above all UTF-8
		}
	}
	slices.SortFunc(items, func(a, b int) int {
		if c := bytes.Compare(s.piece(a), s.piece(b)); c != 0 {
			return s.order * c
		}
		return s.tie(a, b)
	})
	var err error
	for from, to := 0, 0; from < len(items) && offset+pieceBytes < sortedBytes; from = to {
		first := s.piece(items[from])
		for to < len(items) && bytes.Equal(first, s.piece(items[to])) {
			to++
		}
		if to-from > 1 && first[pieceBytes-1] != 0 {
			err = cmp.Or(err, s.sort(items[from:to], offset+pieceBytes))
		}
	}
	return err
}
