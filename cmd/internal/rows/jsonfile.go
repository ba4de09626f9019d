package rows

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

func (f *File) jsonSplitter(raw io.Reader) *jsonSplitter {
	return &jsonSplitter{buf: newBuffer(f.text(raw)), line: 1, note: f.cfg.Note}
}

// examineJSON finds out where the people are in a JSON file.
func (f *File) examineJSON() error {
	var path []string
	if f.cfg.List != "" {
		path = strings.Split(Fold(f.cfg.List), ".")
	} else if name := f.findList(); name != "" {
		path = []string{name}
	}
	lines := path == nil && f.hasLines()
	open := func(raw io.Reader) *objects {
		c := f.jsonSplitter(raw)
		c.path = path
		if lines {
			return newObjects(&f.cfg, c.nextLine)
		}
		return newObjects(&f.cfg, c.nextValue)
	}
	f.open = func(raw io.Reader) (Reader, error) { return open(raw), nil }
	return f.checkMembers(open(f.in.preview()))
}

// hasLines reports whether the file has one record on each line.
func (f *File) hasLines() bool {
	c := f.jsonSplitter(f.in.preview())
	if c.peek() == '[' {
		c.consume(1)
		return c.peek() != '{' && c.peek() != ']'
	}
	first, _ := c.value()
	return !bytes.Contains(first, []byte("\n")) || !jsontext.Value(first).IsValid()
}

// findList returns the folded name of the member that lists the people, if the file is one document.
// That member is "users", or else the only list of objects in a document that is not itself a person.
func (f *File) findList() string {
	c := f.jsonSplitter(f.in.preview())
	if c.peek() != '{' {
		return ""
	}
	c.consume(1)
	var lists []string
	wanted, person := newObjects(&f.cfg, nil), false
	for c.peek() == '"' {
		name, _ := c.name()
		if name == "fields" && c.peek() == '{' {
			return ""
		}
		person = person || wanted.useOf([]byte(name)).any()
		if c.firstObject() != nil {
			lists = append(lists, Fold(name))
		}
		if _, err := c.value(); err != nil {
			break
		}
	}
	if c.peek() == '}' {
		c.consume(1)
		if c.peek() != 0 {
			return ""
		}
	}
	switch {
	case slices.Contains(lists, "users"):
		return "users"
	case len(lists) == 1 && !person:
		return lists[0]
	}
	return ""
}

// checkMembers reads until it has seen every member that the user has named. A misspelt name would
// otherwise leave a field empty in every row.
func (f *File) checkMembers(r *objects) error {
	missing := slices.DeleteFunc(slices.Clone(r.slots), func(s *slot) bool { return !s.named })
	flat := false
	err := each(r, func(*Row) bool {
		flat = flat || r.flat
		missing = slices.DeleteFunc(missing, func(s *slot) bool { return r.found[slices.Index(r.slots, s)] != absent })
		return len(missing) > 0
	})
	if err != nil {
		return err
	}
	var faults []error
	for _, s := range missing {
		if flat && f.in.rest == nil {
			faults = append(faults, fmt.Errorf("no object has the member %s: write a nested one as profile.email, "+
				"a named attribute as Attributes.email, and name the list of people with --list", s.describe()))
		} else {
			f.cfg.Note("No object was found with the member " + s.describe() + ".")
		}
	}
	return errors.Join(faults...)
}
