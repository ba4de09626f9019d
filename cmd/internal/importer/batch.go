package importer

import (
	"encoding/json"
	"maps"
	"math/bits"
	"slices"

	"cloakroom"
	"cloakroom/cmd/internal/rows"
)

const (
	bodyOpen        = `{"subjects":[`
	bodyClose       = `]}`
	createOnlyClose = `],"if_absent":true}`
	keepClose       = `],"keep_omitted":true}`
)

// batch is a request body with the rows that it holds. Its buffers are reused.
type batch struct {
	body   []byte // bodyOpen and the items, separated by commas; assemble adds the end
	items  []item
	keys   []byte // the keys of all items, concatenated
	ties   []item // rows of stored people whose source (issuer and subject) is still to be tied to them
	slow   int    // number of values of slow fields; see Field.Slow
	edited bool   // dropValues has appended rewritten items to body
}

// item is one row of a batch.
type item struct {
	line         int
	from, to     int                 // the item is batch.body[from:to]
	keyFrom, key int                 // the row's key is batch.keys[keyFrom:key]
	id           cloakroom.Pseudonym // zero if the server generates it
	inMap        bool
	mayLink      bool // if the row's source belongs to a stored person, the row takes that person's pseudonym
	settled      bool
	scope        grantScope
	subject      string       // the issuer's name for the person, or "" if the row has no source
	mask         *rows.Fault  // rejects the row if its person is stored; or nil
	leftOut      []rows.Fault // bad values, to be reported when the person is stored
}

// grantScope is the part of a grant that an item requires.
type grantScope struct {
	fields uint64 // a bit for each position in Config.Fields
	domain uint64 // hash of the row's own domain, or 0
}

func (b *batch) reset() {
	*b = batch{body: b.body[:0], items: b.items[:0], keys: b.keys[:0], ties: b.ties[:0]}
}

func (b *batch) rows() int { return len(b.items) + len(b.ties) }

// assemble returns a request body with the given items of b. If they are all of b's items and none was
// edited, it uses b's own buffer. Otherwise it builds the body in scratch. end closes the body.
func (b *batch) assemble(items []item, scratch []byte, end string) (body, newScratch []byte) {
	if len(items) == len(b.items) && !b.edited {
		return append(b.body, end...), scratch
	}
	body = append(scratch[:0], bodyOpen...)
	for i, it := range items {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, b.body[it.from:it.to]...)
	}
	body = append(body, end...)
	return body, body
}

// appendItem appends a converted row as {"id":…,"fields":{…}}.
func (imp *Importer) appendItem(row *rows.Row, entry *item, b *batch) {
	body := append(b.body, ',')
	if len(b.items) == 0 {
		body = append(body[:0], bodyOpen...)
	}
	entry.from = len(body)
	body = append(body, '{')
	if entry.id != (cloakroom.Pseudonym{}) {
		body = append(body, `"id":"`...)
		body = entry.id.AppendText(body)
		body = append(body, `",`...)
	}
	body = imp.appendMember(body, `"domain":`, row.Domain, imp.cfg.Domain)
	body = imp.appendMember(body, `"ttl":`, row.TTL, imp.cfg.TTL)
	body = append(body, `"fields":{`...)
	for i := range row.Cells {
		cell := &row.Cells[i]
		if i > 0 {
			body = append(body, ',')
		}
		if body = append(body, imp.names[cell.Field]...); cell.Raw {
			body = append(body, cell.Value...)
		} else {
			body = appendQuoted(body, cell.Value)
		}
		entry.scope.fields |= 1 << cell.Field
	}
	b.slow += bits.OnesCount64(entry.scope.fields & imp.slowFields)
	if row.Domain != nil {
		entry.scope.domain = imp.hasher.sum(row.Domain)[1]
	}
	entry.keyFrom, entry.leftOut = len(b.keys), append(entry.leftOut, row.Bad...)
	b.body, b.keys = append(body, `}}`...), append(b.keys, row.Key...)
	entry.to, entry.key = len(b.body), len(b.keys)
	b.items = append(b.items, *entry)
}

// appendMember appends a JSON member with the row's own value, or else with the default forAll.
// It appends nothing if both are empty.
func (imp *Importer) appendMember(body []byte, name string, own []byte, forAll string) []byte {
	switch {
	case own != nil:
		body = append(append(body, name...), own...)
	case forAll != "":
		body = appendQuoted(append(body, name...), []byte(forAll))
	default:
		return body
	}
	return append(body, ',')
}

// appendObject appends a JSON object without changing a byte of its values.
func appendObject(dst []byte, members map[string]json.RawMessage) []byte {
	dst = append(dst, '{')
	for i, name := range slices.Sorted(maps.Keys(members)) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(append(appendQuoted(dst, []byte(name)), ':'), members[name]...)
	}
	return append(dst, '}')
}

// ttlOf returns a row's ttl without the entries of the fields that are not kept.
func ttlOf(ttl []byte, kept func(field string) bool) []byte {
	var each map[string]json.RawMessage
	if json.Unmarshal(ttl, &each) != nil {
		return ttl // not an object, so it is one duration for all fields
	}
	maps.DeleteFunc(each, func(field string, _ json.RawMessage) bool { return !kept(field) })
	return appendObject(nil, each)
}

// appendQuoted appends a JSON string. text is valid UTF-8.
func appendQuoted(dst, text []byte) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	for i, c := range text {
		if c > '\\' || c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		dst = append(dst, text[from:i]...)
		if c < ' ' {
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		} else {
			dst = append(dst, '\\', c)
		}
		from = i + 1
	}
	dst = append(dst, text[from:]...)
	return append(dst, '"')
}
