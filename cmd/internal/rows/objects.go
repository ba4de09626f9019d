package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	reasonSyntax = "not a valid JSON object (one a line, no member twice, valid UTF-8)"
	reasonMember = "a member is unknown: name its field with --field FIELD=MEMBER, or leave such members out with --ignore-unknown"
	reasonField  = "a member is no field of the schema: leave such members out with --ignore-unknown"
)

// objects reads JSON objects as rows. An object is flat, or it is written as a
// subject of the API, with the key beside these members:
//
//	{"fields": {"display_name": "…"}, "domain": "…", "ttl": "…"}
type objects struct {
	*mapping
	next func() (text []byte, line int, err error)
	uses map[string]memberUse // by the path of a member

	notedUnused bool // the user has been told of members that fill no field

	// Of the current object:
	top     [][2][]byte // names and values
	flat    bool
	found   []match // for each slot
	fault   *Fault
	ignored [][]byte // the names of members that fill no field
}

// match is how well the name of a member fits a slot.
type match uint8

const (
	absent match = iota
	similar
	exact
)

// memberUse lists the slots that want a member.
type memberUse struct {
	slots  []int
	inside bool // a slot wants a value nested in the member
	byName bool // and not by its position
}

func (u memberUse) any() bool { return u.inside || u.slots != nil }

func newObjects(cfg *Config, next func() ([]byte, int, error)) *objects {
	m := newMapping(cfg, nil)
	m.inJSON = true
	return &objects{mapping: m, next: next, uses: map[string]memberUse{}, found: make([]match, len(m.slots))}
}

func (r *objects) useOf(path []byte) memberUse {
	u, known := r.uses[string(path)]
	if known {
		return u
	}
	folded := Fold(string(path))
	for i, s := range r.slots {
		if s.folded == folded {
			u.slots = append(u.slots, i)
		} else if part, inside := s.partAfter(folded + "."); inside {
			u.inside = true
			u.byName = u.byName || !isPosition([]byte(part))
		}
	}
	if len(r.uses) < 4096 && len(path) < 256 { // limit the cache: every object may have new names
		r.uses[string(path)] = u
	}
	return u
}

// Next reads a row.
func (r *objects) Next(row *Row) error {
	text, line, err := r.next()
	row.reset(line)
	r.line = line
	if err != nil {
		return err
	}
	if text[0] != '{' || !jsontext.Value(text).IsValid() {
		return &Fault{Line: line, Reason: reasonSyntax}
	}
	for i, s := range r.slots {
		s.value, s.raw, s.bad, r.found[i] = nil, false, "", absent
	}
	r.top, r.text, r.flat, r.fault = r.top[:0], r.text[:0], true, nil
	r.ignored = r.ignored[:0]
	r.export = false
	for name, value := range members(text) {
		r.top = append(r.top, [2][]byte{name, value})
		r.flat = r.flat && (string(name) != "fields" || value[0] != '{')
		r.export = r.export || string(name) == PseudonymColumn
	}
	r.apiForm = !r.flat
	for _, m := range r.top {
		r.member(m[0], m[1], row)
	}
	if r.flat && r.cfg.IgnoreUnknown && !r.notedUnused {
		r.noteUnused()
	}
	err = r.build(row, "the member is missing or empty, and it must name the row")
	if r.fault != nil {
		return r.fault
	}
	return err
}

// noteUnused lists the ignored members of the current object. Like [header.describeUnused], it quotes them only
// beside two wanted ones, because the names in another kind of object can be personal data.
func (r *objects) noteUnused() {
	if len(r.ignored) == 0 || len(r.top)-len(r.ignored) < 2 {
		return
	}
	r.notedUnused = true
	var names []string
	for _, name := range r.ignored {
		if columnLike.Match(name) {
			names = append(names, string(name))
		}
	}
	if names != nil {
		r.cfg.Note(fmt.Sprintf("Members on line %d that fill no field: %s.", r.line, strings.Join(names, ", ")))
	}
}

// member reads one member at the top of an object.
func (r *objects) member(name, value []byte, row *Row) {
	refuse := func(column, reason string) {
		if r.fault == nil {
			r.fault = &Fault{row.Line, column, reason}
		}
	}
	switch {
	case string(name) == "fields" && !r.flat:
		for name, value := range members(value) {
			if !r.assign(name, value, true, row) && !r.cfg.IgnoreUnknown {
				refuse("fields", reasonField)
			}
		}
	case r.assign(name, value, false, row):
	case string(name) == "ttl" && (value[0] == '"' || value[0] == '{'):
		row.TTL = value
	case r.flat && r.cfg.IgnoreUnknown: // another program's "domain" means something else
		r.ignored = append(r.ignored, name)
	case string(name) == "domain" && value[0] == '"':
		row.Domain = value
	case string(name) == "domain" || string(name) == "ttl":
		if value[0] != 'n' {
			refuse(string(name), "not a string")
		}
	case string(name) == "fields":
		refuse("fields", "not an object")
	case !r.cfg.IgnoreUnknown:
		refuse("", reasonMember)
	}
}

// assign gives a member to the slots that want it, and reports whether any does.
func (r *objects) assign(path, value []byte, inFields bool, row *Row) (used bool) {
	u := r.useOf(path)
	for _, i := range u.slots {
		s, fit := r.slots[i], similar
		if !r.flat && inFields != (s.field != "") {
			continue
		}
		if used = true; string(path) == s.name {
			fit = exact
		}
		if fit == r.found[i] {
			s.bad = "two members have this name: give the exact spelling with --field"
		} else if fit > r.found[i] {
			r.found[i] = fit
			r.setJSON(s, value, row)
		}
	}
	if u.inside && (value[0] == '{' || value[0] == '[') {
		r.assignMembers(path, value, inFields, row)
	} else if u.inside && u.slots == nil && value[0] == '"' && len(value) > len(`""`) {
		r.refuseInside(path, inFields)
	}
	return used || u.inside
}

// refuseInside marks a slot as bad if it wants a value nested in the member at path, which is a string.
func (r *objects) refuseInside(path []byte, inFields bool) {
	prefix := Fold(string(path)) + "."
	for i, s := range r.slots {
		if s.named && r.found[i] == absent && (r.flat || inFields == (s.field != "")) && strings.HasPrefix(s.folded, prefix) {
			s.bad = "the row has text where this path needs an object or a list"
		}
	}
}

func (r *objects) assignMembers(path, value []byte, inFields bool, row *Row) {
	isList := value[0] == '['
	byName := isList && r.useOf(path).byName
	hasUnnamed := false
	for name, inner := range members(value) {
		innerPath := slices.Concat(path, []byte("."), name)
		used := r.assign(innerPath, inner, inFields, row)
		if used && isList {
			r.doubtPosition(innerPath, inner, value)
		}
		if !used && isDynamoType(string(name)) {
			r.doubtOtherType(path, value)
		}
		if byName && r.assignAttribute(path, inner, inFields, row) {
			hasUnnamed = true
		}
	}
	if hasUnnamed {
		r.doubtUnnamed(path)
	}
}

// partAfter returns the part of a slot's folded path that follows prefix, if the path begins with that.
func (s *slot) partAfter(prefix string) (part string, inside bool) {
	rest, inside := strings.CutPrefix(s.folded, prefix)
	part, _, _ = strings.Cut(rest, ".")
	return part, inside
}

// onlyMember returns the first member of an object or a list, and reports whether it has exactly one.
func onlyMember(value []byte) (name string, inner []byte, ok bool) {
	for n, v := range members(value) {
		if inner != nil {
			return name, inner, false
		}
		name = string(n)
		inner = v
	}
	return name, inner, inner != nil
}

// setJSON puts a JSON value into a slot.
func (r *objects) setJSON(s *slot, value []byte, row *Row) {
	if !s.json && r.flat && (value[0] == '{' || value[0] == '[') {
		value = unwrap(value)
	}
	s.value, s.raw, s.bad = nil, false, ""
	switch kind := jsontext.Value(value).Kind(); {
	case kind == 'n':
	case kind == '"':
		from := len(r.text)
		r.text = slices.Grow(r.text, len(value))[:from+len(value)]
		text := unquote(r.text[from:from], value)
		r.setText(s, trim(text))
		if s == r.key {
			row.WrittenKey = text
		} else if s.json && len(s.value) > 0 {
			s.value, s.raw = value, true
		}
	case s.json:
		s.value, s.raw = value, true
		if r.flat && !r.export && hasDynamoType(value) {
			r.doubt(s, `has DynamoDB's types, such as {"M": …}`, "convert the export to plain JSON"+orAsJSON)
		}
	case kind == '0' && (s == r.key || (r.flat || s == r.subject || s == r.context) && !bytes.ContainsAny(value, ".eE")):
		r.setText(s, value)
		r.checkFloated(s)
	case s == r.key:
		s.bad = "neither a string nor a number, and it must name the row"
	case openError.Match(value):
		s.bad = reasonOpenError
	case kind == '[' || kind == '{':
		s.bad = "not a string: name one of its parts with --field, as in emails.0 or name.first"
	default:
		s.bad = "not a string"
	}
}

// unwrap returns the value in a list of one, as Keycloak writes attributes, or in
// one of MongoDB's type wrappers.
func unwrap(value []byte) []byte {
	name, inner, count := "", []byte("null"), 0
	for n, v := range members(value) {
		name, inner, count = string(n), v, count+1
	}
	switch {
	case count > 1:
	case name == "$date" && inner[0] == '{':
		for _, v := range members(inner) {
			if ms, err := strconv.ParseInt(strings.Trim(string(v), `"`), 10, 64); err == nil {
				return strconv.AppendQuote(nil, time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
			}
		}
	case value[0] == '[', slices.Contains([]string{"$oid", "$date", "$uuid", "$numberInt", "$numberLong"}, name):
		return inner
	}
	return value
}
