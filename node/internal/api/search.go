package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

const (
	// MaxQueryBytes bounds the text of "equals" and "contains".
	MaxQueryBytes = 1024
	// MaxHits bounds the hits of one page.
	MaxHits = 1000
	// MaxSearchedFields bounds the fields that one search looks in, and those that it sorts by.
	MaxSearchedFields = 4

	defaultHits          = 20
	maxLocaleBytes       = 64
	maxSearchCursorBytes = 2048 // enough for the values of MaxSearchedFields
)

// SearchFunc finds people by a value. If s.Fields names any, it writes their values into subjects.
type SearchFunc func(ctx context.Context, req *Request, s *Search, subjects *ResolveReply) (Found, error)

// Search asks for the people who have a value.
type Search struct {
	Field    []byte
	Also     [][]byte // more fields in which the words may occur
	Text     []byte   // personal data; never empty, but nil asks for everybody, which needs an Order
	Contains bool     // match the words in Text, of which there may be none, instead of the whole value
	Limit    int      // 1 to MaxHits
	Fields   [][]byte
	Domain   []byte // empty: the default domain
	Cursor   []byte
	// Hidden also finds people who are restricted, have objected or await erasure. An empty Domain then means all of the caller's.
	Hidden bool

	Order   int      // 1 ascending, -1 descending, 0 arbitrary
	OrderBy [][]byte // the fields to sort by, if there is an Order
	Locale  []byte   // a BCP 47 tag, not yet checked; nil: the root order
}

// Found is one page of a search.
type Found struct {
	IDs      []cloakroom.Pseudonym
	States   []string // one for each of IDs, if the search includes hidden people
	Complete bool     // nothing was left out up to the end of this page
	Cursor   []byte   // base64url; nil on the last page
}

var searchResource = resource{post: &call{name: "search", people: reads, serve: handleSearch, body: MaxResolveBytes}}

// handleSearch serves POST /v1/search. It is a POST because the search text must not appear in a URL.
func handleSearch(x *exchange) (err error) {
	s, purpose := Search{Limit: defaultHits}, x.req.Purpose
	securemem.Do(func() { err = x.decoder.search(x.req.Body, &s, &purpose) })
	if err != nil {
		return err
	}
	if err := x.setPurpose(purpose); err != nil {
		return err
	}
	reply := &x.resolveReply
	reply.prepare(x.ctx, x.server.pool, &x.query)
	found, err := x.server.routes.Search(x.ctx, &x.req, &s, reply)
	defer clear(found.IDs)
	if err != nil {
		return err
	}
	if len(s.Fields) > 0 {
		reply.write(`},`)
	} else if reply.reserve(1) {
		reply.buf = reply.buf[:headroom+len(`{`)]
	}
	reply.write(`"ids":[`)
	reply.listIDs(found.IDs)
	if s.Hidden {
		reply.write(`],"states":[`)
		if len(found.States) > 0 {
			reply.write(`"` + strings.Join(found.States, `","`) + `"`)
		}
	}
	reply.write(`],"complete":` + strconv.FormatBool(found.Complete))
	if found.Cursor != nil {
		reply.write(`,"cursor":"` + string(found.Cursor) + `"`)
	}
	reply.write(`}`)
	if reply.err != nil {
		return reply.err
	}
	x.setWithheld(reply.Withheld, s.Fields)
	return x.send(http.StatusOK, typeJSON, reply.buf)
}

// search decodes {"field","equals"|"contains","limit"?,"fields"?,"domain"?,"cursor"?,"purpose"?}, and
// "include_hidden"?, "order"?, "order_by"? and "locale"?.
func (d *decoder) search(body []byte, s *Search, purpose *[]byte) error {
	d.Reset(body)
	d.names = d.names[:0]
	var searched [][]byte
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "field":
			searched, err = d.someFields("field")
		case "equals", "contains":
			if s.Text != nil {
				return problem.Malformed("give equals or contains, not both")
			}
			s.Contains = string(name) == "contains"
			if s.Contains {
				s.Text, err = d.someText("contains", MaxQueryBytes)
			} else {
				s.Text, err = d.someText("equals", MaxQueryBytes)
			}
		case "limit":
			s.Limit, err = d.limit()
		case "fields":
			err = d.nameList()
			s.Fields = d.names
		case "domain":
			s.Domain, err = d.word("a domain")
		case "cursor":
			s.Cursor, err = d.someText("cursor", maxSearchCursorBytes)
		case "include_hidden":
			s.Hidden, err = d.boolean()
		case "order":
			s.Order, err = d.order()
		case "order_by":
			s.OrderBy, err = d.someFields("order_by")
		case "locale":
			s.Locale, err = d.someText("locale", maxLocaleBytes)
		case "purpose":
			*purpose, err = d.word("a purpose")
		default:
			err = d.Fail("unknown member")
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case searched == nil:
		return problem.Malformed("field is required")
	case s.Text == nil && s.Order == 0:
		return problem.Malformed("equals or contains is required")
	case s.Hidden && (s.Contains || s.Order != 0 || s.Fields != nil):
		return problem.Malformed("include_hidden needs equals, and takes neither fields nor order")
	case len(searched) > 1 && s.Text != nil && !s.Contains:
		return problem.Malformed("several fields need contains")
	case s.Order == 0 && (s.OrderBy != nil || s.Locale != nil):
		return problem.Malformed("order_by and locale need order")
	case s.Order != 0 && s.OrderBy == nil:
		s.OrderBy = searched
	}
	s.Field, s.Also, s.Contains = searched[0], searched[1:], s.Contains || s.Text == nil
	return d.End()
}

// someFields decodes a member that has the name of a field, or a list of names.
func (d *decoder) someFields(member string) (names [][]byte, err error) {
	add := func(i int) error {
		if i == MaxSearchedFields {
			return problem.Malformed(member + " has more than " + strconv.Itoa(MaxSearchedFields) + " names")
		}
		name, err := d.word("a field name")
		if err == nil {
			names, err = addName(names, name)
		}
		return err
	}
	if d.Next() != '[' {
		err = add(0)
	} else if err = d.Array("an array of field names", add); err == nil && names == nil {
		err = problem.Malformed(member + " is empty")
	}
	return names, err
}

// limit decodes a number of hits. strconv would copy the text to the heap if it were no number.
func (d *decoder) limit() (n int, err error) {
	d.Next()
	from := d.Rest()
	if err := d.Value(); err != nil {
		return 0, err
	}
	for _, c := range d.Since(from) {
		if n = 10*n + int(c-'0'); c < '0' || c > '9' || n == 0 || n > MaxHits {
			return 0, problem.Malformed("limit must be a whole number from 1 to " + strconv.Itoa(MaxHits))
		}
	}
	return n, nil
}
