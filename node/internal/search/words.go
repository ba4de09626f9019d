package search

import (
	"bytes"

	"cloakroom"
	"cloakroom/node/internal/fold"
	"cloakroom/node/internal/phone"
)

const (
	// MaxFields is the most fields that one query searches.
	MaxFields = 4

	maxTerms = 8 // most pieces of a query that the index looks up in several fields
)

// wordQuery is the part of a query that finds words. Its slices point into guarded memory.
type wordQuery struct {
	words     []byte
	joined    bool
	terms     [maxTerms][]byte // for each term, the signature bits that one field of a match must all have
	termCount int

	// Number narrows the hits of the words, if they are a phone number. Other nodes get only the words.
	Number phone.Part
	// NumberSpace is scratch memory into which the caller parses a phone number.
	NumberSpace []byte
	// Unclear, if set, is returned if the query finds nobody: its text was searched literally, but may have meant something else.
	Unclear error
}

// Measure reports whether text has more than spaces and punctuation, and whether it is long enough for a search.
func (q *Query) Measure(text []byte) (meaningful, long bool) { return fold.Measure(q.LooseForm(text)) }

// SetWords makes a query of partial fields match the people whose values contain every word of text, which has at
// most [MaxQueryBytes]. joined ignores punctuation and spaces.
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
	if !joined { // the same columns work, because the joined rule matches more values
		q.words = fold.Loose(space, text)
	}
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

// Test reports whether the query matches a person. record returns the person's record of the query's field k with
// its record token, or nil.
func (q *Query) Test(record func(k int) (*cloakroom.RecordToken, []byte)) (bool, error) {
	text := q.form[:0]
	for k := range q.fields {
		token, encrypted := record(k)
		if encrypted == nil {
			continue
		}
		value, err := q.decrypt(k, token, encrypted)
		switch {
		case err != nil:
			return false, err
		case len(q.fields) == 1:
			return q.Matches(value), nil
		case len(value) > q.fields[k].MaxBytes:
			return false, cloakroom.ErrStaleSchema // max_bytes has grown since
		}
		text = append(q.appendForm(text, value), fold.Gap)
	}
	return len(text) > 0 && q.hasWords(text), nil
}

func (q *Query) appendForm(dst, value []byte) []byte {
	if q.joined {
		return fold.Value(dst, value)
	}
	return fold.Loose(dst, value)
}

func (q *Query) hasWords(text []byte) bool {
	switch {
	case q.Number.Groups != nil:
		return fold.Match(text, q.Number.Groups) || q.Number.International != nil && bytes.Contains(text, q.Number.International)
	case q.joined:
		return fold.Match(text, q.words)
	}
	return fold.HasWords(text, q.words)
}
