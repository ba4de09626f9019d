package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"unicode/utf8"

	"cloakroom"
)

var (
	// ErrIncomplete means that a search could not look at everybody. It also matches
	// [cloakroom.ErrUnavailable].
	ErrIncomplete = fmt.Errorf("the search is incomplete: %w", cloakroom.ErrUnavailable)
	// ErrAmbiguous means that several people match where one was expected.
	ErrAmbiguous = errors.New("several people have this value")
)

// Search asks for the people with a value. Set either Equals or Contains. With an Order you may
// set neither, which lists everybody who has a value in Field.
type Search struct {
	Field    string   // its schema entry must have search or unique
	In       []string // instead of Field: up to 4 fields, and every word of Contains must occur in one of them
	Equals   string   // the whole value; case is ignored, accents count
	Contains string   // words that must all occur; case, accents and punctuation are ignored

	Order   Order    // "": an arbitrary one
	OrderBy []string // up to 4 fields to sort by; nil: the searched field
	Locale  string   // the reader's language for Order, such as "sv-SE"

	Limit   int                   // hits on one page, at most 1,000; 0: 20
	Cursor  string                // of the previous page
	Fields  []string              // values to return with each hit
	Domain  string                // whose pseudonyms to return; "" is the default one
	Purpose string                // "": [Config.Purpose]
	After   string                // the Index of a write that the search must see
	Level   cloakroom.Consistency // how fresh the answer must be; zero is [cloakroom.Lease]

	// IncludeHidden also finds people who have objected, are restricted or await erasure. It needs Equals and the action
	// "rights", and returns no values. Without a Domain, it covers all domains of the grant.
	IncludeHidden bool

	SealContext func(cloakroom.Pseudonym) string // as in [Query]
}

// String hides the query, which is personal data.
func (Search) String() string { return "search" }

// GoString hides the query from the verb %#v.
func (Search) GoString() string { return "client.Search" }

// Hits is one page of a search.
type Hits struct {
	IDs      []cloakroom.Pseudonym          // in the search's Order, or in an arbitrary but stable one
	Subjects map[cloakroom.Pseudonym]Fields // nil without Search.Fields
	Cursor   string                         // "": this is the last page
	// Complete is false if the cluster could not look everywhere. The last page says
	// whether the search as a whole has missed anybody.
	Complete bool
	// States has, with Search.IncludeHidden, one of "stored", "objected", "restricted" and "erasure-scheduled" for each of IDs.
	States []string
	// Withheld names fields of Search.Fields, as in [Resolved].
	Withheld []string
}

// Search returns one page of hits. It needs the action "search", and never uses the cache.
func (c *Client) Search(ctx context.Context, s Search) (*Hits, error) {
	const verb = "search"
	field, err := c.searched(s)
	if err := errors.Join(checkQuery(s.Equals, s.Contains), err); err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	body, err := encode(struct {
		Field    any      `json:"field"`
		Equals   string   `json:"equals,omitempty"`
		Contains string   `json:"contains,omitempty"`
		Limit    int      `json:"limit,omitempty"`
		Cursor   string   `json:"cursor,omitempty"`
		Fields   []string `json:"fields,omitempty"`
		Domain   string   `json:"domain,omitempty"`
		Order    Order    `json:"order,omitempty"`
		OrderBy  []string `json:"order_by,omitempty"`
		Locale   string   `json:"locale,omitempty"`
		Hidden   bool     `json:"include_hidden,omitempty"`
	}{field, s.Equals, s.Contains, s.Limit, s.Cursor, s.Fields, s.Domain, s.Order, s.OrderBy, s.Locale, s.IncludeHidden})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	var wire struct {
		IDs      []string          `json:"ids"`
		Subjects map[string]Fields `json:"subjects"`
		Cursor   string            `json:"cursor"`
		Complete bool              `json:"complete"`
		States   []string          `json:"states"`
	}
	q := Query{Purpose: s.Purpose, After: s.After, Level: s.Level}
	answer, err := c.do(ctx, &call{
		verb: verb, method: http.MethodPost, path: "/v1/search", body: body, header: c.readHeaders(&q), repeat: true,
		page: s.Limit <= pageIDs, aboutAll: true,
	})
	if err == nil {
		err = decode(verb, answer.body, &wire)
	}
	if err != nil {
		return nil, err
	}
	hits := &Hits{Cursor: wire.Cursor, Complete: wire.Complete, States: wire.States, Withheld: addWithheld(nil, answer.withheld())}
	if hits.IDs, err = appendIDs(nil, wire.IDs); err != nil || wire.IDs == nil || s.IncludeHidden && len(wire.States) != len(wire.IDs) {
		return nil, fmt.Errorf("%s: %w", verb, errReply)
	}
	if wire.Subjects != nil {
		hits.Subjects = make(map[cloakroom.Pseudonym]Fields, len(hits.IDs))
		for i, id := range hits.IDs {
			hits.Subjects[id] = wire.Subjects[wire.IDs[i]]
		}
	}
	c.openAll(hits.Subjects, s.SealContext)
	return hits, nil
}

// searched returns the value of "field" in the request's JSON: s.Field, or the list s.In. It refuses sealed fields.
func (c *Client) searched(s Search) (field any, err error) {
	if len(s.In) == 0 {
		return s.Field, c.refuseQuery(s.Field)
	}
	if s.Field != "" {
		err = fmt.Errorf("set Field or In, not both: %w", cloakroom.ErrMalformed)
	}
	for _, name := range s.In {
		err = errors.Join(err, c.refuseQuery(name))
	}
	return s.In, err
}

// checkQuery refuses invalid UTF-8. encoding/json would replace it, and so search for another text.
func checkQuery(texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("the query is not valid UTF-8: %w", cloakroom.ErrMalformed)
		}
	}
	return nil
}

// SearchPages yields every page of a search, and stops after an error. A page may be
// empty. If the last page is not complete, [ErrIncomplete] follows it.
func (c *Client) SearchPages(ctx context.Context, s Search) iter.Seq2[*Hits, error] {
	return func(yield func(*Hits, error) bool) {
		for next := s; ; {
			hits, err := c.Search(ctx, next)
			if !yield(hits, err) || err != nil {
				return
			}
			next.Cursor = hits.Cursor
			if next.Cursor == "" {
				if !hits.Complete {
					yield(nil, ErrIncomplete)
				}
				return
			}
		}
	}
}

var errNoPurpose = fmt.Errorf(`a look-up by address needs a purpose: set Config.Purpose or Search.Purpose, such as "login": %w`, cloakroom.ErrMalformed)

// FindByEmail returns the person whose field "email" holds this address. It sees every
// acknowledged write, so a login right after a sign-up works. It needs [Config.Purpose]. See [Client.FindOne].
func (c *Client) FindByEmail(ctx context.Context, address string) (id cloakroom.Pseudonym, found bool, err error) {
	return c.FindOne(ctx, Search{Field: "email", Equals: address, Level: cloakroom.Linearizable})
}

// FindOne returns the one person who matches, or false if nobody does. It returns
// [ErrAmbiguous] if it finds several, and [ErrIncomplete] if it finds nobody but could
// not look everywhere. A blank query finds nobody. It ignores s.Limit, s.Cursor, s.Fields and the sort order.
//
// A look-up in the field "email" needs a purpose, because without one it would miss everybody who has objected to anything.
func (c *Client) FindOne(ctx context.Context, s Search) (id cloakroom.Pseudonym, found bool, err error) {
	if s.Field == "email" && s.Purpose == "" && c.cfg.Purpose == "" {
		return id, false, errNoPurpose
	}
	if strings.TrimSpace(s.Equals) == "" && strings.TrimSpace(s.Contains) == "" {
		return id, false, nil
	}
	s.Limit, s.Cursor, s.Fields = 2, "", nil
	s.Order, s.OrderBy, s.Locale = "", nil, ""
	for hits, err := range c.SearchPages(ctx, s) {
		if found && errors.Is(err, ErrIncomplete) {
			break
		} else if err != nil {
			return cloakroom.Pseudonym{}, false, err
		}
		for _, hit := range hits.IDs {
			if found {
				return cloakroom.Pseudonym{}, false, ErrAmbiguous
			}
			id, found = hit, true
		}
	}
	return id, found, nil
}
