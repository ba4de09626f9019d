package exporter

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"cloakroom"
	"cloakroom/cmd/internal/rows"
)

// List reads the people to export. Its input has one pseudonym or marker on each line, or is a table with a
// column "pseudonym", "id" or "marker". The first other column of a table is the user's key. The people that `audit query`
// lists count as such a table.
type List struct {
	source    *rows.List
	id, key   int    // columns; key is -1 if there is none
	keyColumn string // name of the key column
	width     int
	names     []string // of the columns, as the input has them
	header    []string // names of the columns, normalized by rows.Fold
	context   int      // column with the context of sealed values, or -1
	ahead     []Person // read, but not yet exported
	ended     bool

	// [Run] sets these.
	allowBlank bool // a row may lack its pseudonym
	keepCells  bool

	blanks int // rows without a pseudonym so far
}

// Person is one line of a list.
type Person struct {
	ID      cloakroom.Pseudonym
	Key     string
	Context string // what the person's sealed values are bound to; "" means the pseudonym

	cells []string // the whole row, for [Config.LeftJoin]
}

// OpenList finds the columns of a list.
func OpenList(src io.Reader) (*List, error) {
	source, err := rows.OpenList(src)
	if err != nil {
		return nil, err
	}
	l := &List{source: source, names: source.Names, id: source.ID, width: source.Width, key: -1, context: -1}
	for _, name := range l.names {
		l.header = append(l.header, rows.Fold(name))
	}
	switch {
	case l.names == nil && l.width > 1:
		return nil, rows.ErrNoIDColumn
	case l.names == nil:
		l.names = []string{rows.PseudonymColumn}
	case l.width > 1:
		l.key = 1 - min(l.id, 1)
		l.keyColumn = cmp.Or(strings.TrimSpace(l.names[l.key]), "key")
	}
	return l, nil
}

// record returns the next record that is not empty. A left join also gets the rows of empty cells.
func (l *List) record() (cells [][]byte, line int, err error) {
	for err == nil && rows.Blank(cells) {
		cells, line, err = l.source.Next()
		if l.keepCells && len(cells) == l.width {
			break
		}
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

// Warnings says after [Run] what the export lacks because of its input.
func (l *List) Warnings() (warnings []string) {
	warnings = l.source.Warnings()
	if l.keepCells {
		return warnings
	}
	if l.width > 2 {
		warnings = append(warnings, fmt.Sprintf("the export drops %d of the list's %d columns; --left-join keeps them", l.width-2, l.width))
	}
	if l.blanks > 0 {
		warnings = append(warnings, fmt.Sprintf("the pseudonym is empty in %d of the rows, which count as missing; --left-join keeps them", l.blanks))
	}
	return warnings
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
	case l.key >= 0 && !utf8.Valid(cells[l.key]), l.keepCells && !utf8.Valid(bytes.Join(cells, []byte(","))):
		return p, fmt.Errorf("line %d of the list is not UTF-8", line)
	case l.key >= 0:
		p.Key = string(cells[l.key])
	}
	for i := range cells {
		used := l.keepCells || i == l.key || i == l.context
		if reason := l.source.Altered(i); used && reason != "" {
			return p, fmt.Errorf("line %d of the list, column %d: %s", line, i+1, reason)
		}
	}
	if l.context >= 0 {
		p.Context = string(bytes.TrimSpace(cells[l.context]))
	}
	if l.keepCells {
		for _, cell := range cells {
			p.cells = append(p.cells, string(cell))
		}
	}
	id := bytes.TrimSpace(cells[l.id])
	if l.allowBlank && slices.Contains([]string{"", "NULL", `\N`}, string(id)) {
		l.blanks++
		return p, nil
	}
	if p.ID, err = rows.ParseID(id); err != nil {
		if l.width > 1 && l.header[l.id] == "id" {
			err = fmt.Errorf("%w; if another column than id has the pseudonyms, name it pseudonym", err)
		}
		return p, fmt.Errorf("line %d of the list: %w", line, err)
	}
	return p, nil
}
