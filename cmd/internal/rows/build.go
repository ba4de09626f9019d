package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"unicode"
	"unicode/utf8"
)

// setText puts text into a slot. For the texts in Config.Null it leaves the slot without a value, and so it does for \N,
// except in a field of JSON, which has its own null.
func (m *mapping) setText(s *slot, text []byte) {
	m.setExact(s, text)
	isJSONField := m.inJSON && s.field != ""
	if string(text) == `\N` && !isJSONField {
		s.value = nil
	}
	for _, null := range m.cfg.Null {
		if string(text) == null {
			s.value = nil
		}
	}
	if isLiteral := isJSONField && (m.apiForm || m.export); !isLiteral {
		m.checkText(s)
	}
}

// setExact puts text into a slot, and checks only its encoding.
func (m *mapping) setExact(s *slot, text []byte) {
	s.value, s.raw, s.bad = text, false, ""
	// A decoder writes U+FFFD for bytes that its encoding does not have.
	if !utf8.Valid(text) || m.cfg.Encoding != nil && bytes.Contains(text, []byte("\ufffd")) {
		s.bad = reasonNotUTF8
	}
}

// trim cuts visible and invisible space from both ends.
func trim(text []byte) []byte {
	if n := len(text); n == 0 || text[0]-'!' <= '~'-'!' && text[n-1]-'!' <= '~'-'!' {
		return text
	}
	return bytes.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
}

// build fills row from the slots. noKey is the fault's reason if the key is empty.
func (m *mapping) build(row *Row, noKey string) error {
	if s := m.key; s != nil {
		switch {
		case s.bad != "":
			return &Fault{row.Line, s.name, s.bad}
		case len(s.value) == 0:
			return &Fault{row.Line, s.name, noKey}
		}
		row.Key = s.value
	}
	if s := m.subject; s != nil {
		if s.bad != "" {
			return &Fault{row.Line, s.name, s.bad}
		}
		row.Subject = s.value
	}
	if s := m.context; s != nil {
		if s.bad != "" {
			return &Fault{row.Line, s.name, s.bad}
		}
		row.Context = s.value
	}
	for i := range m.targets {
		t := &m.targets[i]
		standIn, reason := t.findStandIn()
		row.Masked = row.Masked || reason == reasonMask
		if standIn != nil && !m.letsPass(t.field, reason) {
			row.Bad = append(row.Bad, Fault{row.Line, standIn.name, reason})
			continue
		}
		var value []byte
		switch {
		case t.members != nil:
			value = m.object(t, row)
		case m.cfg.JSON[t.field]:
			value = m.jsonValue(&t.from[0], row)
		default:
			value = m.join(&t.from[0], row)
		}
		if len(value) > 0 {
			row.Cells = append(row.Cells, Cell{})
			cell := &row.Cells[len(row.Cells)-1] // filled in place, which is faster than a copy
			cell.Field, cell.Value, cell.Raw = t.field, value, m.cfg.JSON[t.field]
			cell.StandIn = standIn != nil
			cell.MaybeMissing = m.cfg.KeyIsID && m.maybeMissing(t)
		}
	}
	return nil
}

// closing lists the punctuation in a template that belongs to the preceding slot.
const closing = `)]>"'”»`

// join fills in a template. An empty slot also drops the text before it and its closing punctuation.
func (m *mapping) join(t *template, row *Row) []byte {
	for _, s := range t.slots {
		if s.bad != "" {
			row.Bad = append(row.Bad, Fault{row.Line, s.name, s.bad})
			return nil
		}
	}
	if t.texts == nil {
		return t.slots[0].value
	}
	from := len(m.text)
	for i, s := range t.slots {
		if len(s.value) == 0 {
			continue
		}
		before, after := t.texts[i], t.texts[i+1]
		if i > 0 {
			before = strings.TrimLeft(before, closing)
		}
		if i > 0 && len(m.text) == from {
			before = strings.TrimLeft(before, " ,;/-\n")
		}
		if i < len(t.slots)-1 {
			after = strings.TrimSuffix(after, strings.TrimLeft(after, closing))
		}
		m.text = append(append(append(m.text, before...), s.value...), after...)
	}
	return m.text[from:]
}

// jsonValue returns the value of a json field. Plain text becomes a JSON string
// if the user has named its column.
func (m *mapping) jsonValue(t *template, row *Row) []byte {
	value, s := m.join(t, row), t.slots[0]
	switch {
	case len(value) == 0 || string(value) == "null":
		return nil
	case t.texts != nil, s.isText:
	case s.raw || jsontext.Value(value).IsValid():
		return value
	case !s.named || value[0] == '{' || value[0] == '[':
		row.Bad = append(row.Bad, Fault{row.Line, s.name, reasonNotJSON})
		return nil
	}
	from := len(m.text)
	m.text, _ = jsontext.AppendQuote(m.text, value)
	return m.text[from:]
}

// object returns the members that have a value as a JSON object, or nil.
func (m *mapping) object(t *target, row *Row) []byte {
	var object []byte
	bad := len(row.Bad)
	for i, member := range t.members {
		value := m.join(&t.from[i], row)
		if len(value) == 0 {
			continue
		}
		object, _ = jsontext.AppendQuote(append(object, ','), member)
		if object = append(object, ':'); t.from[i].slots[0].raw {
			object = append(object, value...)
		} else {
			object, _ = jsontext.AppendQuote(object, value)
		}
	}
	// With a pseudonym, the object replaces a stored one, which would lose the bad member.
	losesMember := m.cfg.KeyIsID && len(row.Bad) > bad
	if object == nil || losesMember {
		return nil
	}
	object[0] = '{'
	return append(object, '}')
}
