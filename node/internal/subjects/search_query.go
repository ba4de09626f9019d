package subjects

import (
	"bytes"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/phone"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

const (
	reasonNoSearch  = "has no search: declare it with search exact or partial"
	reasonNoPartial = "has only search exact: use equals, or declare it with search partial"
	reasonNoList    = "has only search exact, so it lists nobody without equals: list by a field with search partial, and name this one in order_by"
	reasonNoRegion  = "has no region, so a number needs its country code: begin with +, as in E.164, or declare the field with a region such as DE"
	reasonNoDigits  = "has phone numbers: search for the digits of one, without other words"
	reasonNoNumber  = "has phone numbers, and equals needs a whole and valid one: give it in E.164, or use contains for a part"
)

var (
	errFewCharacters = tooShort{problem.Malformed("contains needs at least 2 characters, not counting spaces and accents, or one such as 王 or 김")}
	errPunctuation   = tooShort{problem.Malformed("contains has only punctuation")}
)

// tooShort refuses what a visitor has typed. Its fault lets a program tell that from its own mistakes.
type tooShort struct{ error }

func (e tooShort) Unwrap() error { return e.error }

func (tooShort) Faults() cloakroom.Faults { return cloakroom.Faults{{Item: -1, Reason: "too short"}} }

func fieldFault(f *access.Field, reason string) error {
	return cloakroom.Faults{{Item: -1, Field: f.Name, Reason: reason}}
}

// searchedFields returns the fields that q searches, in its order.
func searchedFields(rules *access.Rules, q *api.Search) []*access.Field {
	fields := []*access.Field{rules.Field(q.Field)}
	for _, name := range q.Also {
		fields = append(fields, rules.Field(name))
	}
	return fields
}

// newQuery checks that the fields support the search, and builds the query. It also returns the text for other
// nodes, which is valid until the query is closed.
func (s *Service) newQuery(ctx context.Context, fields []*access.Field, q *api.Search) (query *search.Query, text []byte, err error) {
	if !q.Contains && fields[0].Type != fieldtype.Text { // no stored value has spaces around it, but a typed one may
		securemem.Do(func() { q.Text = bytes.TrimSpace(q.Text) })
	}
	if len(q.Text) == 0 && !q.Contains {
		return nil, nil, problem.Malformed("equals has only spaces")
	}
	var searched []search.Field
	first := phoneField(fields)
	for _, f := range fields {
		switch {
		case f.Slow || f.Type == fieldtype.Sealed:
			return nil, nil, fieldFault(f, "is slow or sealed, so it cannot have search")
		case f.Search == "":
			return nil, nil, fieldFault(f, reasonNoSearch)
		case q.Text == nil && f.Search != directory.Partial: // otherwise a grant meant for exact look-ups could list everybody
			return nil, nil, fieldFault(f, reasonNoList)
		case q.Contains && f.Search != directory.Partial:
			return nil, nil, fieldFault(f, reasonNoPartial)
		case f.Type == fieldtype.Phone && f.Region != first.Region:
			return nil, nil, fieldFault(f, "has another region than the first phone field: search them one by one")
		}
		searched = append(searched, f.SearchField(q.Contains))
	}
	if query, err = s.searcher.NewQuery(ctx, searched[0], 1, searched[1:]...); err != nil {
		return nil, nil, err
	}
	if q.Text == nil { // no words, so every value matches
		return query, nil, nil
	}
	securemem.Do(func() {
		if !q.Contains {
			text, err = setValue(query, fields[0], q.Text)
		} else if _, long := query.Measure(q.Text); long {
			text = setWords(query, fields, q.Text)
		} else {
			err = errFewCharacters
		}
	})
	if err != nil {
		query.Close()
		return nil, nil, err
	}
	return query, text, nil
}

// setValue makes query find a whole value, and returns that in its stored form. It runs inside securemem.Do.
func setValue(query *search.Query, f *access.Field, text []byte) ([]byte, error) {
	err := record.Check(f.RecordType, text, 0)
	switch { // a date or phone number in another spelling would silently match nobody
	case err != nil && f.Type == fieldtype.Date:
		return nil, fieldFault(f, err.Error())
	case err != nil && f.Type == fieldtype.Phone:
		text = phone.Parse(query.NumberSpace, text, f.Region)
		if text == nil && f.Region == "" {
			return nil, fieldFault(f, reasonNoRegion)
		} else if text == nil {
			return nil, fieldFault(f, reasonNoNumber)
		}
	}
	query.AddValue(text)
	return text, nil
}

// phoneField returns the first field with phone numbers, or nil.
func phoneField(fields []*access.Field) *access.Field {
	if at := slices.IndexFunc(fields, func(f *access.Field) bool { return f.Type == fieldtype.Phone }); at >= 0 {
		return fields[at]
	}
	return nil
}

// setWords makes query find words, and returns those that the indexes must look up. If one of the fields has phone
// numbers, it reads digits as a number. It runs inside securemem.Do.
func setWords(query *search.Query, fields []*access.Field, text []byte) []byte {
	meaningful, _ := query.Measure(text)
	if f := phoneField(fields); !meaningful {
		query.Unclear = errPunctuation
	} else if f != nil {
		query.Number = phone.ParsePart(query.NumberSpace, text, f.Region)
		reason := reasonNoDigits
		if query.Number.Groups != nil {
			text, reason = query.Number.Words, reasonNoRegion
		}
		if query.Number.Unclear {
			query.Unclear = fieldFault(f, reason)
		}
	}
	query.SetWords(text, meaningful)
	return text
}
