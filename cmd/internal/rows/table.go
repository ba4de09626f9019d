package rows

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"

	"cloakroom/cmd/internal/xlsx"
)

// records is a table: a [CSV], a sheet of a workbook, or a list of `audit query`.
type records interface {
	Record() (cells [][]byte, line, cell int, err error)
}

// sepLine is a first line that tells Excel the separator.
var sepLine = regexp.MustCompile(`^"?(?i:sep)=([^"\r\n\x{80}-\x{10ffff}]?)`)

var jsonLine = regexp.MustCompile(`\n\[?\s*\{\s*"`)

// opener reads the bytes of a file as a table.
type opener func(raw io.Reader) records

func (f *File) examineDelimited() error {
	h, open, err := f.findDelimited(f.cfg.findHeader)
	if err != nil {
		return err
	}
	return f.useTable(&h, open)
}

// findDelimited finds the separator, the header and the meaning of backslashes.
func (f *File) findDelimited(findHeader func(records) header) (header, opener, error) {
	if err := f.examineLines(); err != nil {
		return header{}, nil, err
	}
	top := head(f.text(f.in.preview()), MaxRecord+2)
	commas := []byte(separators)
	if m := sepLine.FindSubmatch(top); f.cfg.Comma != 0 {
		commas = []byte{f.cfg.Comma}
	} else if m != nil {
		commas = slices.Concat(m[1], commas)
	}
	var best header
	for i, comma := range commas {
		h := findHeader(newCSV(bytes.NewReader(top), comma, MaxRecord, &dialect{comma: comma}))
		// A tab before the only name follows a column without a name, as pandas writes its index.
		unnamedFirst := h.matches == best.matches && len(best.names) == 1 && slices.Index(h.names, "") == 0
		undecided := best.matches == 0 || unnamedFirst
		wider := len(h.names) > max(len(best.names), 1)
		if i == 0 || h.matches > best.matches || (undecided && wider) {
			best = h
			f.cfg.Comma = comma
		}
	}
	if best.matches == 0 && f.cfg.Format == 0 && jsonLine.Match(top) {
		return best, nil, errors.New("the file looks like JSON with other text before it: remove that text")
	}
	if f.cfg.Backslash == 0 {
		f.cfg.Backslash = f.slashes.meaning(f.cfg.Comma)
		if f.cfg.Backslash == BackslashEscape {
			f.cfg.Note("Backslashes are read as the escapes of MySQL or PostgreSQL. --backslash text keeps them.")
		}
	}
	escapes := f.cfg.Backslash == BackslashEscape
	noQuotes := escapes && f.cfg.Comma == '\t' && !f.slashes.quote && !bytes.HasPrefix(top, []byte(`"`))
	return best, func(raw io.Reader) records {
		return newCSV(f.text(raw), f.cfg.Comma, MaxRecord, &dialect{comma: f.cfg.Comma, escapes: escapes, noQuotes: noQuotes})
	}, nil
}

// useTable makes the records below a header the rows of the file.
func (f *File) useTable(h *header, open opener) error {
	if err := h.check(&f.cfg); err != nil {
		return err
	}
	if text := h.describeUnused(&f.cfg); text != "" {
		f.cfg.Note(text)
	}
	if h.titled {
		f.cfg.Note(fmt.Sprintf("Line %d is the header. The lines above it are left out.", h.line))
	}
	marked := sync.OnceValue(func() bool {
		all := allMarked(open(f.in.preview()), h.line)
		if all {
			f.cfg.Note("Every text cell begins with an apostrophe, which is removed.")
		}
		return all
	})
	f.open = func(raw io.Reader) (Reader, error) { return newTable(open(raw), h, &f.cfg, marked), nil }
	return nil
}

// table reads records as rows.
type table struct {
	*mapping
	src     records
	header  *header
	later   *laterHeaders
	columns []int       // of each slot
	unnamed []int       // columns that must stay empty
	marked  func() bool // every text cell begins with an apostrophe

	last    tableRecord // the latest from src
	endLine int         // its last line
	footer  footer
}

func newTable(src records, h *header, cfg *Config, marked func() bool) *table {
	t := &table{mapping: newMapping(cfg, h.names), src: src, header: h, marked: marked}
	t.export = slices.Contains(h.names, PseudonymColumn)
	t.targets = slices.DeleteFunc(t.targets, func(t target) bool { return h.find(t.from[0].slots[0].name) == nil })
	t.slots = slices.DeleteFunc(t.slots, func(s *slot) bool { return h.find(s.name) == nil })
	for _, s := range t.slots {
		t.columns = append(t.columns, h.find(s.name)[0])
	}
	t.later = newLaterHeaders(h.names, t.slots[0].name)
	if !cfg.IgnoreUnknown {
		t.unnamed = h.find("")
	}
	return t
}

// Next reads a row.
func (t *table) Next(row *Row) error {
	r := t.nextRecord()
	row.reset(r.line)
	row.Doubt = r.doubt
	if r.err != nil {
		return r.err
	}
	cells := r.cells
	t.line = r.line
	t.text = t.text[:0]
	for i, s := range t.slots {
		column := t.columns[i]
		t.setCell(s, cells[column])
		if column < len(r.typed) && len(s.value) > 0 {
			t.checkType(s, &r.typed[column])
		}
	}
	if t.key != nil {
		row.WrittenKey = cells[t.columns[0]]
	}
	if err := t.build(row, reasonNoKey); err != nil {
		return err
	}
	for _, i := range t.unnamed {
		if len(trim(cells[i])) > 0 {
			return &Fault{Line: r.line, Reason: fmt.Sprintf("column %d has a value but no name: leave it out with --ignore-unknown", i+1)}
		}
	}
	return nil
}

// tableRecord is a record below the header, or an error in its place.
type tableRecord struct {
	cells    [][]byte    // with an error, only those of a short or long record of one line
	typed    []xlsx.Cell // the same cells, in a workbook
	line     int
	err      error
	afterGap bool // an empty row is above it
	shape    shape
	doubt    string // see Row.Doubt
}

// read returns the next record that is neither empty nor the header. It is valid until the next call.
func (t *table) read() *tableRecord {
	r := &t.last
	r.cells, r.line, r.err = t.readCells()
	r.afterGap = r.line > t.endLine+1
	t.markEnd(r.line)
	if src, ok := t.src.(*sheet); ok {
		r.typed = src.row
	}
	return r
}

// markEnd remembers the last line of the record that was just read, and that began on line.
func (t *table) markEnd(line int) {
	t.endLine = line
	if text, ok := t.src.(*CSV); ok {
		t.endLine = text.lastLine()
	}
}

func (t *table) readCells() (cells [][]byte, line int, err error) {
	for {
		cells, line, at, err := t.src.Record()
		fault, bad := err.(*Fault)
		switch {
		case err != nil && !bad:
			return nil, line, err
		case line <= t.header.line:
			t.markEnd(line)
		case bad:
			if i := slices.Index(t.columns, at); i >= 0 {
				fault.Column = t.slots[i].name
			}
			return nil, line, fault
		case Blank(cells):
		case line == t.header.line+1 && isUnderline(cells), t.later.observe(cells):
			t.markEnd(line)
		case t.later.other && len(cells) == len(t.header.names):
			return nil, line, &Fault{Line: line, Reason: reasonOtherHeader}
		case len(cells) != len(t.header.names):
			ragged := &Fault{Line: line, Reason: reasonRagged(len(cells), len(t.header.names))}
			if text, ok := t.src.(*CSV); ok && text.lastLine() > line {
				ragged.Reason += fmt.Sprintf(", and its quotes join the lines up to %d: correct the quotes", text.lastLine())
				return nil, line, ragged
			}
			return cells, line, ragged
		default:
			return cells, line, nil
		}
	}
}

func reasonRagged(cells, want int) string {
	if cells == 1 {
		return fmt.Sprintf("1 cell where the header has %d", want)
	}
	return fmt.Sprintf("%d cells where the header has %d", cells, want)
}

// isUnderline reports whether cells are the dashes that psql, sqlcmd and SQL*Plus write below the header.
func isUnderline(cells [][]byte) bool {
	text := bytes.ReplaceAll(bytes.Join(cells, nil), []byte("-+-"), []byte("---"))
	return len(text) > len(cells) && len(bytes.Trim(text, "- ")) == 0
}
