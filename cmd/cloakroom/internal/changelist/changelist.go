// Package changelist writes and reads the list that `audit query --changes` prints and `backup revert` takes.
// Each row is complete in itself, so a list can be filtered with grep, and several can be joined.
package changelist

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/idtext"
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
	text = charset.Decode(text)
	rows := csv.NewReader(bytes.NewReader(text))
	rows.FieldsPerRecord = -1
	if i := bytes.IndexAny(text, ",;\t"); i >= 0 {
		rows.Comma = rune(text[i])
	}
	for {
		cells, err := rows.Read()
		if err == io.EOF {
			return list, nil
		} else if err != nil {
			return nil, fmt.Errorf("read the list: %w", err)
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if strings.Join(cells, "") == "" || slices.Contains([]string{"id", "pseudonym", "marker"}, strings.ToLower(cells[0])) {
			continue
		}
		d, err := parseRow(cells)
		if err != nil {
			line, _ := rows.FieldPos(0)
			return nil, fmt.Errorf("line %d of the list: %w; want the columns %s, or only a pseudonym", line, err, Header)
		}
		list = append(list, d)
	}
}

func parseRow(cells []string) (client.Damage, error) {
	id, err := idtext.ParseTyped([]byte(cells[0]))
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
