package client

import (
	"cmp"
	"context"
	"strings"
	"time"

	"cloakroom"
)

// Page is the answer of [Client.ResolveText]. It spells each id as the caller
// did. Every id is in exactly one of its five lists.
type Page struct {
	Subjects    map[string]Fields // two spellings of one id share their Fields
	Missing     []string          // no such subject, or not for this caller
	Unavailable []string          // no answer: ask again
	Invalid     []InvalidID       // not pseudonyms
	OverBudget  []string          // not read, because the budget is used up; only with [Config.PartialBudget]
	RetryAfter  time.Duration     // until those in OverBudget fit; 0 if so many never do
}

// InvalidID identifies an input that is not a pseudonym.
type InvalidID struct {
	Position int    `json:"position"` // in the list that was given, from 0
	Reason   string `json:"reason"`   // never repeats the text
}

// ResolveText is [Client.Resolve] for ids as a database returns them: in either
// letter case, repeated, empty, or not pseudonyms at all. Invalid ids are not
// sent, and do not affect the others.
//
// The page is never nil. With an error it holds what the cache and earlier
// requests supplied, and lists the other ids as Unavailable.
func (c *Client) ResolveText(ctx context.Context, ids []string, q Query) (*Page, error) {
	page := &Page{Subjects: make(map[string]Fields, len(ids))}
	valid, spelled := make([]cloakroom.Pseudonym, 0, len(ids)), make([]string, 0, len(ids))
	for i, text := range ids {
		id, err := cloakroom.ParsePseudonym([]byte(text))
		if err != nil {
			page.Invalid = append(page.Invalid, InvalidID{i, err.Error()})
		} else {
			valid, spelled = append(valid, id), append(spelled, text)
		}
	}
	result, err := c.resolve(ctx, valid, &q)
	page.RetryAfter = result.RetryAfter
	listOf, listed := map[cloakroom.Pseudonym]*[]string{}, map[string]bool{}
	for _, id := range result.Missing {
		listOf[id] = &page.Missing
	}
	for _, id := range result.OverBudget {
		listOf[id] = &page.OverBudget
	}
	for i, id := range valid {
		if fields, found := result.Subjects[id]; found {
			page.Subjects[spelled[i]] = fields
		} else if !listed[spelled[i]] {
			listed[spelled[i]] = true
			list := cmp.Or(listOf[id], &page.Unavailable)
			*list = append(*list, spelled[i])
		}
	}
	return page, err
}

// Name returns the text of a subject's field, or [Label] if the page lacks it or could not open it.
func (p *Page) Name(id, field, noun string) string {
	if v := p.Subjects[id][field]; v.Text() != "" && v.Err() == nil {
		return v.Text()
	}
	return Label(noun, id)
}

// Label returns what to show in place of a name: the noun and the id's first
// four hex digits in lower case, such as "Customer 63b6". It is stable, but not
// unique. An id that does not look like a UUID gives the noun alone.
func Label(noun, id string) string {
	id = strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(id, "{"), "}"))
	if len(id) < 32 || len(id) > cloakroom.PseudonymTextLen || strings.Trim(id, "0123456789abcdef-") != "" || strings.Contains(id[:4], "-") {
		return noun
	}
	return noun + " " + id[:4]
}
