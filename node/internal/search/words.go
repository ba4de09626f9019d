package search

import (
	"bytes"

	"cloakroom"
	"cloakroom/node/internal/fold"
)

const (
	// MaxFields is the most fields that one query searches.
	MaxFields = 4

	maxTerms  = 8   // most pieces of a query that the index looks up in several fields
	keptBytes = 512 // see [Query.Keep]
)

// wordQuery is the part of a query that finds words. Its slices point into guarded memory.
type wordQuery struct {
	words     []byte
	joined    bool
	terms     [maxTerms][]byte // a value must have all columns of a term, in one field
	termCount int

	groups, international []byte // see [Query.SetNumber]
	kept                  []byte
}

// Measure reports whether text has more than spaces and punctuation, and whether it is long enough for a search.
func (q *Query) Measure(text []byte) (meaningful, long bool) { return fold.Measure(q.LooseForm(text)) }

// SetWords makes a query of partial fields match the people whose values contain every word of text, which has at
// most [MaxQueryBytes]. joined ignores punctuation and spaces, as nodes do from cluster level 3 on.
func (q *Query) SetWords(text []byte, joined bool) {
	space := q.extra[maxTerms*maxColumns:][:0]
	q.words, q.joined, q.termCount = fold.Words(space, text), joined, 0
	for rest := q.words; len(rest) > 0 && q.termCount < maxTerms; {
		term := rest
		if rest = nil; len(q.fields) > 1 {
			term, rest = fold.Term(term)
		}
		if columns := appendColumns(q.extra[q.termCount*maxColumns:][:0:maxColumns], term, q.index.grams); len(columns) > 0 {
			q.terms[q.termCount], q.termCount = columns, q.termCount+1
		}
	}
	if !joined { // the same columns serve, because the joined rule finds more
		q.words = fold.Loose(space, text)
	}
}

// SetNumber narrows the hits of the words to the values that have all groups of digits, or the international form
// unless that is empty. Other nodes get only the words.
func (q *Query) SetNumber(groups, international string) {
	q.groups, q.international = q.Keep(groups), q.Keep(international)
}

// Joined reports whether the query ignores punctuation and spaces.
func (q *Query) Joined() bool { return q.joined }

// More returns the numbers of the query's fields after the first.
func (q *Query) More() (numbers []cloakroom.FieldNumber) {
	for _, f := range q.fields[1:] {
		numbers = append(numbers, f.Number)
	}
	return numbers
}

// Keep copies a phone number into guarded memory, where it stays until the query is closed.
func (q *Query) Keep(number string) []byte {
	from := len(q.kept)
	q.kept = q.kept[:from+len(number)]
	copy(q.kept[from:], number)
	return q.kept[from:]
}

// Test reports whether the query matches a person. record returns the person's record of the query's field k with
// its token, or nil.
func (q *Query) Test(record func(k int) (*cloakroom.Token, []byte)) (bool, error) {
	text, first := q.form[:0], 0
	for k := range q.fields {
		token, sealed := record(k)
		if sealed == nil {
			continue
		}
		value, err := q.open(k, token, sealed)
		switch {
		case err != nil:
			return false, err
		case len(q.fields) == 1:
			return q.Matches(value), nil
		case len(value) > q.fields[k].MaxBytes:
			return false, cloakroom.ErrStaleSchema // max_bytes has grown since
		}
		if text = append(q.appendForm(text, value), fold.Gap); k == 0 {
			first = len(text)
		}
	}
	// The first field comes again, so that a name without spaces is found in both orders.
	return len(text) > 0 && q.hasWords(append(text, text[:first]...)), nil
}

func (q *Query) appendForm(dst, value []byte) []byte {
	if q.joined {
		return fold.Value(dst, value)
	}
	return fold.Loose(dst, value)
}

func (q *Query) hasWords(text []byte) bool {
	switch {
	case q.groups != nil:
		return fold.Match(text, q.groups) || len(q.international) > 0 && bytes.Contains(text, q.international)
	case q.joined:
		return fold.Match(text, q.words)
	}
	return fold.HasWords(text, q.words)
}
