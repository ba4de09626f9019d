package rows

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"cloakroom/internal/fieldtype"
)

// mapping says how the columns of a file become fields. A reader fills the
// slots for each record, and [mapping.build] makes a row of them.
type mapping struct {
	cfg          *Config
	slots        []*slot
	key, subject *slot // or nil
	context      *slot // or nil
	targets      []target
	text         []byte // buffer for the row's values that differ from the file's bytes
	line         int    // of the current record
	inJSON       bool   // the records are JSON objects
	apiForm      bool   // the current record has the API's form, so its values mean what they say
	export       bool   // cloakroom export wrote the current record
}

// slot is one use of a column or member, with its value in the current record.
type slot struct {
	name   string // as the configuration has it
	field  string // "" for key, subject and context
	named  bool   // the user asked for it, so the file must have it
	json   bool   // it takes any JSON value
	member bool   // it fills a member of a json field

	folded string         // the name after [Fold]
	typ    fieldtype.Type // of the field, or ""

	value  []byte
	raw    bool   // value is JSON
	isText bool   // value is text, even if it is valid JSON
	bad    string // why the value cannot be used

	warned []string // the doubts that the user knows of
}

// takesText reports whether a cell of a table is stored as text, and not read as JSON.
func (s *slot) takesText() bool { return !s.json || s.member }

// target is the source of one field: a template, or an object with a template for each member.
type target struct {
	field   int
	members []string
	from    []template
}

// template is a sequence of slots with text before, between and after them. A plain column
// has one slot and no texts.
type template struct {
	slots []*slot
	texts []string
}

var placeholder = regexp.MustCompile(`\{[^{}]+\}`)

// Check validates cfg.Columns, and returns all errors joined.
func (cfg *Config) Check() error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(cfg.Columns)) {
		field, member := cfg.split(name)
		switch {
		case field < 0:
			faults = append(faults, fmt.Errorf("--field: the schema has no field %s; it has %s", name, strings.Join(cfg.Fields, ", ")))
		case member != "" && !cfg.JSON[field]:
			faults = append(faults, fmt.Errorf("--field %s: only a field of type json has members", name))
		case member != "" && cfg.Columns[cfg.Fields[field]] != "":
			faults = append(faults, fmt.Errorf("--field %s: give the whole field or its members, not both", name))
		case strings.Contains(member, "."):
			faults = append(faults, fmt.Errorf("--field %s: a member cannot have members", name))
		}
	}
	return errors.Join(faults...)
}

// typeOf returns the type of a field.
func (cfg *Config) typeOf(field string) fieldtype.Type {
	i := slices.Index(cfg.Fields, field)
	switch {
	case i < len(cfg.Types):
		return cfg.Types[i]
	case cfg.JSON[i]:
		return fieldtype.JSON
	}
	return fieldtype.Text
}

// split reads FIELD or FIELD.MEMBER. The name of a field may contain dots.
func (cfg *Config) split(name string) (field int, member string) {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '.') {
		if field := slices.Index(cfg.Fields, name[:end]); field >= 0 && name[end:] != "." {
			return field, name[min(end+1, len(name)):]
		}
	}
	return -1, ""
}

// newMapping builds the mapping for cfg. A name that occurs in the header is never parsed as a template.
func newMapping(cfg *Config, header []string) *mapping {
	m := &mapping{cfg: cfg}
	if cfg.Key != "" {
		m.key = m.add(slot{name: cfg.Key, named: true})
	}
	if cfg.Subject != "" {
		m.subject = m.add(slot{name: cfg.Subject, named: true})
	}
	if cfg.Context != "" {
		m.context = m.add(slot{name: cfg.Context, named: true})
	}
	names := slices.Sorted(maps.Keys(cfg.Columns))
	for i, field := range cfg.Fields {
		t := target{field: i}
		for _, name := range names {
			if of, member := cfg.split(name); of == i && cfg.Columns[name] != "" {
				t.from = append(t.from, m.parse(cfg.Columns[name], i, header))
				if member != "" {
					t.members = append(t.members, member)
					t.from[len(t.from)-1].slots[0].member = true
				}
			}
		}
		if _, given := cfg.Columns[field]; !given && t.from == nil {
			t.from = []template{{slots: []*slot{m.add(slot{name: field, field: field, json: cfg.JSON[i]})}}}
		}
		if t.from != nil {
			m.targets = append(m.targets, t)
		}
	}
	return m
}

func (m *mapping) add(s slot) *slot {
	s.folded = Fold(s.name)
	if s.field != "" {
		s.typ = m.cfg.typeOf(s.field)
	}
	m.slots = append(m.slots, &s)
	return &s
}

func (m *mapping) parse(text string, field int, header []string) (t template) {
	names := placeholder.FindAllString(text, -1)
	if names == nil || slices.Contains(header, text) {
		return template{slots: []*slot{m.add(slot{name: text, field: m.cfg.Fields[field], named: true, json: m.cfg.JSON[field]})}}
	}
	for _, name := range names {
		t.slots = append(t.slots, m.add(slot{name: name[1 : len(name)-1], field: m.cfg.Fields[field], named: true}))
	}
	t.texts = placeholder.Split(strings.ReplaceAll(text, `\n`, "\n"), -1)
	return t
}

// describe names a slot in a message about a column that is missing.
func (s *slot) describe() string {
	if s.field == "" {
		return s.name
	}
	return s.name + " for the field " + s.field
}

// Fold normalizes a column name for comparison. It drops letter case, spaces, underscores, hyphens
// and apostrophes.
func Fold(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || strings.ContainsRune("_-'\ufeff\u200b", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, strings.ReplaceAll(norm.NFC.String(name), "ß", "ss"))
}
