package search

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"cloakroom/securemem"
)

// The whole values of a long list would not fit into guarded memory. So Sort keeps only pieceBytes of each sort key, and decrypts
// two values again if those prefixes are equal.
const pieceBytes = 32

// Sort sorts items by their values, as [Collator.Compare] does, and items with equal values by tie. Each item must be
// less than count. value is called inside [securemem.Do], and returns nil for an item without a value.
func (q *Query) Sort(ctx context.Context, items []int, count int, locale Locale, direction int, value func(item int) ([]byte, error), tie func(a, b int) int) error {
	buffer, err := q.index.cfg.Memory.Pool().More(ctx, CollatorBytes+SortedBytes+count*pieceBytes)
	if err != nil {
		return err
	}
	defer buffer.Release()
	collator := NewCollator(locale, buffer.Bytes())
	defer collator.Close()
	held := buffer.Bytes()[CollatorBytes:][:SortedBytes]
	pieces := buffer.Bytes()[CollatorBytes+SortedBytes:]
	piece := func(item int) []byte { return pieces[item*pieceBytes:][:pieceBytes] }
	// A comparison cannot return an error, so err keeps the first one.
	open := func(item int) []byte {
		v, valueErr := value(item)
		if err == nil {
			err = valueErr
		}
		return Sortable(v)
	}
	securemem.Do(func() {
		for _, item := range items {
			if v := open(item); len(v) > 0 {
				piece(item)[0] = 1
				copy(piece(item)[1:], collator.key(v))
			} else {
				piece(item)[0] = byte(1 + direction) // last in both directions
			}
		}
		slices.SortFunc(items, func(a, b int) int {
			order := direction * bytes.Compare(piece(a), piece(b))
			if order == 0 && err == nil {
				first := held[:copy(held, open(a))]
				order = collator.Compare(first, open(b), direction)
				if err == nil {
					err = ctx.Err()
				}
			}
			return cmp.Or(order, tie(a, b))
		})
	})
	return err
}
