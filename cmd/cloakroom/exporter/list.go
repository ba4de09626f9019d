package exporter

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/cmd/cloakroom/rows"
	"cloakroom/internal/charset"
	"cloakroom/internal/idtext"
)

// List reads the people to export. Its input has one pseudonym or marker on each line, or is a table with a
// column "pseudonym", "id" or "marker". The first other column of a table is the user's key.
type List struct {
	csv       *rows.CSV
	id, key   int    // columns; key is -1 if there is none
	keyColumn string // name of the key column
	width     int
	header    []string // names of the columns, normalized by rows.Fold
	context   int      // column with the context of sealed values, or -1
	ahead     []Person // read, but not yet exported
	ended     bool
}

// Person is one line of a list.
type Person struct {
	ID      cloakroom.Pseudonym
	Key     string
	Context string // what the person's sealed values are bound to; "" means the pseudonym
}

// OpenList reads the first line of a list.
func OpenList(src io.Reader) (*List, error) {
	text := bufio.NewReader(charset.NewReader(src, nil))
	top, _ := text.Peek(text.Size())
	top, _, _ = bytes.Cut(bytes.TrimSpace(top), []byte("\n"))
	comma := byte(',')
	if i := bytes.LastIndexAny(top, ",;\t"); i >= 0 {
		comma = top[i]
	}
	csv, err := rows.NewCSV(text, comma)
	if err != nil {
		return nil, err
	}
	l := &List{csv: csv, key: -1, context: -1}
	cells, _, err := l.record()
	if err == io.EOF {
		return nil, rows.ErrEmpty
	} else if err != nil {
		return nil, err
	}
	l.width = len(cells)
	id, err := idtext.ParseTyped(bytes.TrimSpace(cells[0]))
	if err == nil && l.width == 1 {
		l.ahead = []Person{{ID: id}}
		return l, nil
	}
	if errors.As(err, new(idtext.MarkerError)) && l.width == 1 {
		return nil, fmt.Errorf("the first line of the list: %w", err)
	}
	for _, cell := range cells {
		l.header = append(l.header, rows.Fold(string(cell)))
	}
	for _, name := range []string{rows.PseudonymColumn, "id", "marker"} {
		l.id = slices.Index(l.header, name)
		if l.id < 0 {
			continue
		}
		if l.width > 1 {
			l.key = 1 - min(l.id, 1)
			l.keyColumn = cmp.Or(string(bytes.TrimSpace(cells[l.key])), "key")
		}
		return l, nil
	}
	return nil, errors.New("the first line is neither a pseudonym nor a header with the column pseudonym")
}

// record returns the next record that is not empty.
func (l *List) record() (cells [][]byte, line int, err error) {
	for err == nil && !slices.ContainsFunc(cells, func(cell []byte) bool { return len(bytes.TrimSpace(cell)) > 0 }) {
		cells, line, _, err = l.csv.Record()
	}
	return cells, line, err
}

// UseContext names the column that has the context of each person's sealed values. Call it before Peek.
func (l *List) UseContext(column string) error {
	l.context = slices.Index(l.header, rows.Fold(column))
	if l.context < 0 {
		return fmt.Errorf("the list has no column %s", column)
	}
	return nil
}

// Peek returns the next n people, or fewer at the end. They stay in the list.
func (l *List) Peek(n int) ([]Person, error) {
	for len(l.ahead) < n && !l.ended {
		p, err := l.read()
		if err == io.EOF {
			l.ended = true
		} else if err != nil {
			return nil, err
		} else {
			l.ahead = append(l.ahead, p)
		}
	}
	return l.ahead[:min(n, len(l.ahead))], nil
}

func (l *List) read() (p Person, err error) {
	cells, line, err := l.record()
	switch {
	case err == io.EOF:
		return p, err
	case err != nil:
		return p, fmt.Errorf("read the list: %w", err)
	case len(cells) != l.width:
		return p, fmt.Errorf("line %d of the list has %d cells instead of %d", line, len(cells), l.width)
	case l.key >= 0 && !utf8.Valid(cells[l.key]):
		return p, fmt.Errorf("line %d of the list is not UTF-8", line)
	case l.key >= 0:
		p.Key = string(cells[l.key])
	}
	if l.context >= 0 {
		p.Context = string(bytes.TrimSpace(cells[l.context]))
	}
	if p.ID, err = idtext.ParseTyped(bytes.TrimSpace(cells[l.id])); err != nil {
		return p, fmt.Errorf("line %d of the list: %w", line, err)
	}
	return p, nil
}
