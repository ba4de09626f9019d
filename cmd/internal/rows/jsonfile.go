package rows

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
)

var (
	phpMyAdminStart = regexp.MustCompile(`^\s*\[\s*\{\s*"type"\s*:\s*"header"\s*,\s*"version"`)
	arrayStart      = regexp.MustCompile(`^\s*\[\s*[{\]]`)
	objectStart     = regexp.MustCompile(`^\s*\{`)
	// continuedLine matches the end of a line that a document continues in the next one.
	continuedLine = regexp.MustCompile(`([\[{]|\},)$`)
)

// examineJSON finds out where the people are in a JSON file. It reads all of it, so that a broken file,
// or a part of an export, is refused before any row is stored.
func (f *File) examineJSON() error {
	top := head(f.text(f.in.preview()), 4<<10)
	l := layout{list: Fold(f.cfg.List), tables: phpMyAdminStart.Match(top)}
	switch {
	case l.list != "":
	case l.tables, objectStart.Match(top):
		return f.examineDocument(l)
	case arrayStart.Match(top):
		l.flat = true
	default:
		return f.useLines("")
	}
	return f.examineLayout(l, "")
}

// examineDocument reads the first object, which either holds the list or is the first person.
func (f *File) examineDocument(l layout) error {
	w := f.walkJSON(f.in.preview(), l)
	_, err := w.step()
	firstLine := w.line
	for err == nil && w.decoder.StackDepth() > 0 {
		_, err = w.step()
	}
	list, unclear := w.choose()
	isAlone := l.tables || err != nil || w.decoder.PeekKind() == 0
	switch {
	case unlessEnd(err) != nil && (l.tables || !f.hasObjectLine()):
		return err
	case unlessEnd(err) != nil:
		return f.useLines("") // a broken first line is only a bad row
	case isAlone && unclear != nil:
		return unclear
	case isAlone && list != "":
		w.list = list
		if err := w.checkOnlyList(); err != nil {
			return err
		}
		return f.useWalk(w, "")
	case l.tables:
		return errors.New("the export of phpMyAdmin has no table with rows")
	}
	advice := ""
	if list != "" || unclear != nil {
		advice = w.advice()
	}
	if w.line == firstLine {
		return f.useLines(advice)
	}
	return f.examineLayout(layout{flat: true}, advice)
}

// hasObjectLine tells NDJSON whose first line is broken from a broken document: a whole object follows on a line of its own.
func (f *File) hasObjectLine() bool {
	lines := newLineReader(f.text(f.in.preview()), MaxRecord)
	for {
		text, _, err := lines.nextFilled()
		if err != nil || continuedLine.Match(text) {
			return false
		}
		if text[0] == '{' && jsontext.Value(text).IsValid() {
			return true
		}
	}
}

func (f *File) examineLayout(l layout, advice string) error {
	return f.useWalk(f.walkJSON(f.in.preview(), l), advice)
}

// useWalk finishes a first walk through the file, and makes the records of its layout the rows.
func (f *File) useWalk(first *jsonWalker, advice string) error {
	var err error
	for err == nil {
		_, f.lines, err = first.next()
	}
	if err := unlessEnd(err); err != nil {
		return err
	}
	l := first.layout
	return f.useObjects(func(raw io.Reader) *objects { return newObjects(&f.cfg, f.walkJSON(raw, l).next) }, advice)
}

// useLines makes each line of the file a row.
func (f *File) useLines(advice string) error {
	if err := f.examineLines(); err != nil {
		return err
	}
	return f.useObjects(func(raw io.Reader) *objects {
		return newObjects(&f.cfg, newLineReader(f.text(raw), MaxRecord).nextFilled)
	}, advice)
}

// useObjects makes objects the rows of the file. advice has the flags for lists inside those objects, or is "".
func (f *File) useObjects(open func(raw io.Reader) *objects, advice string) error {
	f.open = func(raw io.Reader) (Reader, error) { return open(raw), nil }
	err := f.checkMembers(open(f.in.preview()))
	if err != nil && advice != "" {
		return fmt.Errorf("%w\nif each object is a page with a list of people, add %s", err, advice)
	}
	return err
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
				"and a named attribute as Attributes.email", s.describe()))
		} else {
			f.cfg.Note("No object was found with the member " + s.describe() + ".")
		}
	}
	return errors.Join(faults...)
}
