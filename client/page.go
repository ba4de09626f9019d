package client

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/fallback"
)

// Page is the answer of [Client.ResolveText]. It spells each id as the caller
// did. Every id is in exactly one of its five lists of ids.
type Page struct {
	Subjects    map[string]Fields // two spellings of one id share their Fields
	Missing     []string          // no such subject, or not for this caller
	Unavailable []string          // no answer: ask again
	Invalid     []InvalidID       // not pseudonyms
	OverBudget  []string          // not read, because the budget is used up
	RetryAfter  time.Duration     // the wait until the ids in OverBudget fit the budget; 0 if that many never fit
	Withheld    []string          // field names, as in [Resolved]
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
// requests supplied, and lists the other ids as Unavailable. Over the budget it holds the people who count or fit, and
// lists the others as OverBudget. That is an error too, unless [Config.PartialBudget] is set.
// Like [Client.Names], it does not wait for nodes that are known to hang.
func (c *Client) ResolveText(ctx context.Context, ids []string, q Query) (*Page, error) {
	page := &Page{Subjects: make(map[string]Fields, len(ids))}
	parsed, result := parseIDs(ids), &Resolved{}
	people, err := c.resolvePage(ctx, parsed.distinct, &q, result)
	page.Invalid = parsed.invalid
	page.RetryAfter, page.Withheld = result.RetryAfter, result.Withheld
	listOf, listed := map[cloakroom.Pseudonym]*[]string{}, map[string]bool{}
	for _, id := range result.Missing {
		listOf[id] = &page.Missing
	}
	for _, id := range result.OverBudget {
		listOf[id] = &page.OverBudget
	}
	fields := make([]Fields, len(people))
	for i, at := range parsed.positions {
		switch {
		case at < 0:
		case people[at] != nil:
			if fields[at] == nil {
				fields[at] = people[at].unpack()
			}
			page.Subjects[ids[i]] = fields[at]
		case !listed[ids[i]]:
			listed[ids[i]] = true
			list := cmp.Or(listOf[parsed.distinct[at]], &page.Unavailable)
			*list = append(*list, ids[i])
		}
	}
	return page, err
}

// Names returns what [Page.Name] would give for each id, in the order of ids. It reads only field, whatever q.Fields
// says. It is faster than [Client.ResolveText], because it builds no map for each person.
//
// Even with an error, the list has a name or a [Label] for every id. Once all nodes are known to hang, a call
// waits for at most a second, and most return labels and an [UnreachableError] at once. In an outage, the client
// continues or repeats a call's read in the background, with the values of ctx. So [Config.TokenFunc] and
// [Config.Transport] may be in use after the call has returned.
// [Client.Close] cancels those reads, but does not wait for them.
func (c *Client) Names(ctx context.Context, ids []string, field, noun string, q Query) ([]string, error) {
	q.Fields = []string{field}
	parsed, names := parseIDs(ids), make([]string, len(ids))
	people, err := c.resolvePage(ctx, parsed.distinct, &q, &Resolved{})
	for i, at := range parsed.positions {
		var v Value
		if at >= 0 {
			v = people[at].get(field)
		}
		names[i] = nameOrLabel(v, noun, ids[i])
	}
	return names, err
}

// resolvePage is [Client.resolve] for a caller that shows labels. A used-up budget costs it only the people who do not count yet.
func (c *Client) resolvePage(ctx context.Context, ids []cloakroom.Pseudonym, q *Query, result *Resolved) ([]fieldList, error) {
	people, err := c.resolve(fallback.With(ctx), ids, q, true, result)
	if err != nil || len(result.OverBudget) == 0 || c.cfg.PartialBudget {
		return people, err
	}
	return people, &Problem{
		Type: "/problems/budget", Status: http.StatusTooManyRequests, Detail: "some people are over the budget", RetryAfter: result.RetryAfter,
	}
}

// parsedIDs are the pseudonyms in a list of texts.
type parsedIDs struct {
	distinct  []cloakroom.Pseudonym
	positions []int // of each text in distinct, or -1 if it is invalid
	invalid   []InvalidID
}

func parseIDs(texts []string) parsedIDs {
	p := parsedIDs{positions: make([]int, len(texts))}
	set := newIDSet(len(texts))
	for i, text := range texts {
		id, err := cloakroom.ParsePseudonym([]byte(text))
		if err != nil {
			p.positions[i] = -1
			p.invalid = append(p.invalid, InvalidID{i, err.Error()})
			continue
		}
		p.positions[i] = set.add(id)
	}
	p.distinct = set.ids
	return p
}

// Name returns the text of a subject's field, or [Label] if the page lacks it or could not open it.
func (p *Page) Name(id, field, noun string) string {
	return nameOrLabel(p.Subjects[id][field], noun, id)
}

func nameOrLabel(v Value, noun, id string) string {
	if text := v.Text(); text != "" && v.Err() == nil {
		return text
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
