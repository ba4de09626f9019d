package api

import (
	"bytes"
	"net/http"
	"strconv"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

const (
	// MaxQueryBytes bounds the text of "equals" and "contains".
	MaxQueryBytes = 1024
	// MaxHits bounds the hits of one page.
	MaxHits = 1000
	// MaxSearchedFields bounds the fields of one search.
	MaxSearchedFields = 4

	defaultHits = 20
)

// Search asks for the people who have a value.
type Search struct {
	Field    []byte
	Also     [][]byte // more fields in which the words may occur
	Text     []byte   // personal data; never empty
	Contains bool     // Text is words to look for, not the whole value
	Limit    int      // 1 to MaxHits
	Fields   [][]byte
	Domain   []byte // empty: the default domain
	Cursor   []byte
}

// Found is one page of a search.
type Found struct {
	IDs      []cloakroom.Pseudonym
	Complete bool   // nothing was left out up to the end of this page
	Cursor   []byte // base64url; nil on the last page
}

var searchResource = resource{post: &call{name: "search", serve: handleSearch, body: MaxResolveBytes}}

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
	found, err := x.server.service.Search(x.ctx, &x.req, &s, reply)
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
	reply.write(`],"complete":` + strconv.FormatBool(found.Complete))
	if found.Cursor != nil {
		reply.write(`,"cursor":"` + string(found.Cursor) + `"`)
	}
	reply.write(`}`)
	if reply.err != nil {
		return reply.err
	}
	return x.send(http.StatusOK, typeJSON, reply.buf)
}

// search decodes {"field","equals"|"contains","limit"?,"fields"?,"domain"?,"cursor"?,"purpose"?}.
func (d *decoder) search(body []byte, s *Search, purpose *[]byte) error {
	d.Reset(body)
	d.names = d.names[:0]
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "field":
			err = d.searchedFields(s)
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
			s.Cursor, err = d.someText("cursor", MaxCursorBytes)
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
	case s.Field == nil:
		return problem.Malformed("field is required")
	case s.Text == nil:
		return problem.Malformed("equals or contains is required")
	case len(s.Also) > 0 && !s.Contains:
		return problem.Malformed("several fields need contains")
	}
	return d.End()
}

// searchedFields decodes the name of a field, or a list of names.
func (d *decoder) searchedFields(s *Search) (err error) {
	d.Next()
	if !bytes.HasPrefix(d.Rest(), []byte("[")) {
		s.Field, err = d.word("a field name")
		return err
	}
	var names [][]byte
	err = d.Array("an array of field names", func(i int) error {
		if i == MaxSearchedFields {
			return problem.Malformed("field has more than " + strconv.Itoa(MaxSearchedFields) + " names")
		}
		name, err := d.word("a field name")
		if err == nil {
			names, err = addName(names, name)
		}
		return err
	})
	if len(names) > 0 {
		s.Field, s.Also = names[0], names[1:]
	}
	return err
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
