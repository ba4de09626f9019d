package api

import (
	"context"
	"net/http"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// MaxArranged bounds the ids of one arrange.
const MaxArranged = 5000

// ArrangeFunc filters and sorts the given people by a field.
type ArrangeFunc func(ctx context.Context, req *Request, a *Arrange) (Arranged, error)

// Arrange is a request to filter and sort the given people by a field.
type Arrange struct {
	IDs      []cloakroom.Pseudonym // distinct, in order of first appearance
	Asked    int                   // ids in the request, duplicates included
	Field    []byte
	Contains []byte // personal data; nil: no filter
	Order    int    // 1 ascending, -1 descending, 0 as given
	Locale   []byte // a BCP 47 tag, not yet checked; nil: the root order
}

// Arranged is the result of an [Arrange]. People whom the filter rejects are in no list.
type Arranged struct {
	IDs, Missing, Unavailable []cloakroom.Pseudonym
}

var arrangeResource = resource{post: &call{name: "arrange", people: reads, serve: handleArrange, body: MaxSubjectBody}}

// handleArrange serves POST /v1/arrange.
func handleArrange(x *exchange) (err error) {
	a, purpose := Arrange{}, x.req.Purpose
	securemem.Do(func() { err = x.decoder.arrange(x.req.Body, &a, &purpose) })
	if err != nil {
		return err
	}
	if err := x.setPurpose(purpose); err != nil {
		return err
	}
	done, err := x.server.routes.Arrange(x.ctx, &x.req, &a)
	if err != nil {
		return err
	}
	buf := append(make([]byte, headroom, headroom+64+len(a.IDs)*(cloakroom.PseudonymTextLen+len(`"",`))), '{')
	buf = appendIDs(buf, `"ids":`, done.IDs)
	buf = appendIDs(buf, `,"missing":`, done.Missing)
	if len(done.Unavailable) > 0 {
		buf = appendIDs(buf, `,"unavailable":`, done.Unavailable)
		x.header()["Retry-After"] = oneSecond
	}
	return x.sendPlain(http.StatusOK, typeJSON, append(buf, '}'))
}

// appendIDs appends a member with a list of ids, and wipes the list.
func appendIDs(buf []byte, member string, ids []cloakroom.Pseudonym) []byte {
	buf = append(append(buf, member...), '[')
	for i, id := range ids {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = append(id.AppendText(append(buf, '"')), '"')
	}
	clear(ids)
	return append(buf, ']')
}

// arrange decodes {"ids":[…],"field","contains"?,"order"?,"locale"?,"purpose"?}.
func (d *decoder) arrange(body []byte, a *Arrange, purpose *[]byte) error {
	d.Reset(body)
	d.ids = d.ids[:0]
	hasIDs := false
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "ids":
			hasIDs, err = true, d.idList(MaxArranged)
		case "field":
			a.Field, err = d.word("a field name")
		case "contains":
			a.Contains, err = d.someText("contains", MaxQueryBytes)
		case "order":
			a.Order, err = d.order()
		case "locale":
			a.Locale, err = d.someText("locale", maxLocaleBytes)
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
	case !hasIDs:
		return problem.Malformed("ids is required")
	case a.Field == nil:
		return problem.Malformed("field is required")
	case a.Locale != nil && a.Order == 0:
		return problem.Malformed("locale needs order")
	}
	a.Asked, a.IDs = len(d.ids), d.distinct()
	return d.End()
}

func (d *decoder) order() (int, error) {
	switch text, err := d.Text("an order"); {
	case err != nil:
		return 0, err
	case string(text) == "ascending":
		return 1, nil
	case string(text) == "descending":
		return -1, nil
	}
	return 0, problem.Malformed("order must be ascending or descending")
}
