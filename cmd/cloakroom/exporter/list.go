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
	"cloakroom/cmd/cloakroom/charset"
	"cloakroom/cmd/cloakroom/rows"
)

// List reads the people to export. Its input has one pseudonym on each line, or is a table with a
// column "pseudonym" or "id". The first other column of a table is the user's key.
type List struct {
	csv       *rows.CSV
	id, key   int    // columns; key is -1 if there is none
	keyColumn string // its name
	width     int
	first     []cloakroom.Pseudonym // the pseudonym in the first line, if the list has no header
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
	l := &List{csv: csv, key: -1}
	cells, _, err := l.record()
	if err == io.EOF {
		return nil, rows.ErrEmpty
	} else if err != nil {
		return nil, err
	}
	l.width = len(cells)
	if id, err := cloakroom.ParsePseudonym(bytes.TrimSpace(cells[0])); err == nil && l.width == 1 {
		l.first = append(l.first, id)
		return l, nil
	}
	for _, name := range []string{rows.PseudonymColumn, "id"} {
		l.id = slices.IndexFunc(cells, func(cell []byte) bool { return rows.Fold(string(cell)) == name })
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

// page returns the next n people, or fewer at the end.
func (l *List) page(n int) (ids []cloakroom.Pseudonym, keys []string, _ error) {
	ids, keys, l.first = l.first, make([]string, n), nil
	for len(ids) < n {
		cells, line, err := l.record()
		switch {
		case err == io.EOF:
			return ids, keys, nil
		case err != nil:
			return nil, nil, fmt.Errorf("read the list: %w", err)
		case len(cells) != l.width:
			return nil, nil, fmt.Errorf("line %d of the list has %d cells instead of %d", line, len(cells), l.width)
		case l.key >= 0 && !utf8.Valid(cells[l.key]):
			return nil, nil, fmt.Errorf("line %d of the list is not UTF-8", line)
		case l.key >= 0:
			keys[len(ids)] = string(cells[l.key])
		}
		id, err := cloakroom.ParsePseudonym(bytes.TrimSpace(cells[l.id]))
		if err != nil {
			return nil, nil, fmt.Errorf("line %d of the list: %w", line, err)
		}
		ids = append(ids, id)
	}
	return ids, keys, nil
}
