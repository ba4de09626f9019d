// Package changelist writes and reads the list that `audit query --changes` prints and `backup revert` takes.
// Each row is complete in itself, so a list can be filtered with grep, and several can be joined.
package changelist

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// Header names the columns. A time comes last, so that a row that is cut short is malformed.
const Header = "id,actions,fields,principal,first,last"

// layout has microseconds, because a revert distinguishes the unwanted writes from others by their exact times.
const layout = "2006-01-02T15:04:05.000000Z"

// Format returns a row without its line end.
func Format(d client.Damage) string {
	return strings.Join([]string{d.ID, strings.Join(d.Actions, " "), strings.Join(d.Fields, " "), d.Principal, d.First.UTC().Format(layout), d.Last.UTC().Format(layout)}, ",")
}

// Parse reads a list. It ignores headers, and columns after the last. A row may also be just a pseudonym or marker.
func Parse(text []byte) (list []client.Damage, err error) {
	table, err := rows.OpenList(bytes.NewReader(text))
	if errors.Is(err, rows.ErrEmpty) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the list: %w; want the columns %s, or only a pseudonym", err, Header)
	}
	if table.ID != 0 && !isHeader(table.Names) { // the first column may have the pseudonyms of other people
		return nil, fmt.Errorf("the list has other columns: want %s, or only a pseudonym", Header)
	}
	for {
		record, line, err := table.Next()
		if err == io.EOF {
			return list, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the list: %w", err)
		}
		var cells []string
		for _, cell := range record {
			cells = append(cells, string(bytes.TrimSpace(cell)))
		}
		if rows.Blank(record) || isHeader(cells) {
			continue
		}
		d, err := parseRow(cells)
		if err != nil {
			return nil, fmt.Errorf("line %d of the list: %w; want the columns %s, or only a pseudonym", line, err, Header)
		}
		list = append(list, d)
	}
}

// isHeader recognises the header of each joined list, whether or not it has further columns.
func isHeader(cells []string) bool {
	return slices.Contains([]string{"id", "pseudonym", "marker"}, rows.Fold(cells[0]))
}

func parseRow(cells []string) (client.Damage, error) {
	id, err := rows.ParseID([]byte(cells[0]))
	d := client.Damage{ID: id.String()}
	if err != nil || len(cells) == 1 {
		return d, err
	}
	if len(cells) < 6 {
		return d, errors.New("it has too few cells")
	}
	d.Actions, d.Fields, d.Principal = strings.Fields(cells[1]), strings.Fields(cells[2]), cells[3]
	if len(cells[4]) < len(layout) || len(cells[5]) < len(layout) || d.First.UnmarshalText([]byte(cells[4])) != nil || d.Last.UnmarshalText([]byte(cells[5])) != nil {
		return d, errors.New("a time is cut short or was reformatted, and needs its microseconds")
	}
	return d, nil
}
