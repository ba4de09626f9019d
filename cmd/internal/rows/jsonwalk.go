package rows

import (
	"io"
	"slices"
	"strings"
)

// The search for lists enters an object only within these limits.
const (
	maxListDepth = 16
	maxListName  = 256 // bytes
)

// layout says where the people are in a JSON file.
type layout struct {
	flat   bool   // the file is a list or a sequence of people, and not of documents
	tables bool   // phpMyAdmin wrote the file: each table is a document, and its rows count as a list of that name
	list   string // the folded path of the list in each document, or "" while it is not known
}

// jsonWalker yields the records of a JSON file, and observes what is around them.
type jsonWalker struct {
	*jsonStream
	layout
	outline
	cfg *Config

	wanted  *objects // knows the members of a person
	open    []string // the names of the open objects, of which the first is the document
	reading *jsonList
	inList  bool
	found   bool   // the current document has the list
	table   string // the name of phpMyAdmin's current table
	last    int    // the line of the last record
}

func (f *File) walkJSON(raw io.Reader, l layout) *jsonWalker {
	return &jsonWalker{jsonStream: newJSONStream(f.text(raw)), layout: l, cfg: &f.cfg, wanted: newObjects(&f.cfg, nil)}
}

// next returns the next record. Records that share a line are numbered as if each had its own.
func (w *jsonWalker) next() (text []byte, line int, err error) {
	for text == nil && err == nil {
		text, err = w.step()
	}
	if err == io.EOF && w.list != "" {
		if part := w.checkComplete(); part != nil {
			err = part
		}
	}
	if err != nil {
		return nil, max(w.line, w.last+1), err
	}
	return text, w.last, nil
}

// step reads one record, bracket or member. It returns the text only of a record.
func (w *jsonWalker) step() (record []byte, err error) {
	switch kind := w.decoder.PeekKind(); {
	case kind == 0, kind == ']':
		w.inList = false
	case kind == '[' && w.decoder.StackDepth() == 0:
		w.inList = w.flat
	case w.inList, w.flat:
		return w.record()
	case kind == '}':
		w.open = w.open[:len(w.open)-1]
		if len(w.open) == 0 && w.list != "" && !w.found && !w.tables {
			return nil, w.noSuchList(w.line)
		}
	case len(w.open) > 0:
		return nil, w.member()
	case kind == '{':
		w.open = append(w.open, "")
		w.found = false
		w.table = ""
		w.paging.beginPage()
	default:
		return nil, w.noSuchList(w.line)
	}
	_, err = w.token()
	return nil, err
}

func (w *jsonWalker) record() ([]byte, error) {
	text, line, err := w.value()
	w.last = max(line, w.last+1)
	if w.reading != nil {
		w.reading.records++
	}
	return text, err
}

// member reads the name of a member, and enters or skips its value.
func (w *jsonWalker) member() error {
	token, err := w.token()
	if err != nil {
		return err
	}
	name := token.String()
	kind := w.decoder.PeekKind()
	atTop := len(w.open) == 1
	if atTop && !w.tables {
		w.isPerson = w.isPerson || w.wanted.useOf([]byte(name)).any()
		w.isSubject = w.isSubject || (name == "fields" && kind == '{')
	}
	switch {
	case len(name) > maxListName, len(w.open) > maxListDepth:
		return w.skip()
	case kind == '[':
		return w.enterList(name)
	case kind == '{':
		if w.isBesideList() {
			w.paging.observe(name, w.line, "{")
		}
		w.open = append(w.open, name)
		_, err = w.token()
		return err
	}
	if token, err = w.token(); err != nil {
		return err
	}
	if w.tables && atTop && name == "name" {
		w.table = token.String()
	}
	if w.isBesideList() {
		w.paging.observe(name, w.line, token.String())
	}
	return nil
}

// isBesideList reports whether the members of the current object can describe the list.
func (w *jsonWalker) isBesideList() bool {
	path := ""
	for _, name := range w.open[1:] {
		path += Fold(name) + "."
		if !strings.HasPrefix(w.list, path) && !pagingName.MatchString(Fold(name)) {
			return false
		}
	}
	return true
}

// enterList begins to read a list that has the people, or may have them. It skips any other.
func (w *jsonWalker) enterList(name string) error {
	if w.table != "" {
		name = w.table
	}
	list := describeList(append(slices.Clone(w.open[1:]), name), w.line, w.ahead(1<<10))
	isMeant := w.list != "" && list.folded == w.list
	list.isValue = w.wanted.useOf([]byte(name)).any()
	w.reading = w.add(list, isMeant)
	if _, err := w.token(); err != nil {
		return err
	}
	mayBeMeant := w.list == "" && list.atTop && list.hasObjects && !groupName.MatchString(list.folded)
	if isMeant || mayBeMeant {
		w.inList = true
		w.found = true
		return nil
	}
	for w.decoder.PeekKind() != ']' {
		if err := w.skip(); err != nil {
			return err
		}
		w.reading.records++
	}
	return nil
}
