package exporter

import (
	"encoding/json/jsontext"
	"regexp"
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// format writes people as CSV or NDJSON that import can read back.
type format struct {
	*Config
	columns []string // key and pseudonym, or all columns of the list; then the fields
}

func newFormat(cfg *Config, key string) *format {
	columns := append([]string{rows.PseudonymColumn}, cfg.Query.Fields...)
	if key != "" {
		columns = slices.Insert(columns, 0, unusedName(key, columns))
	}
	return &format{cfg, columns}
}

func newJoinFormat(cfg *Config, names []string) *format {
	columns := slices.Clone(cfg.Query.Fields)
	for i, name := range names {
		name = unusedName(name, cfg.Query.Fields)
		for cfg.NDJSON && slices.Contains(columns, name) { // only CSV can repeat a name
			name += "_" + strconv.Itoa(i+1)
		}
		columns = slices.Insert(columns, i, name)
	}
	return &format{cfg, columns}
}

// unusedName renames a column of the list until it differs from all columns.
func unusedName(name string, columns []string) string {
	for slices.ContainsFunc(columns, func(other string) bool { return rows.Fold(other) == rows.Fold(name) }) {
		name = "key_" + name
	}
	return name
}

// leaveOut removes fields from the query and their columns from the output.
func (f *format) leaveOut(fields []string) {
	isLeftOut := func(name string) bool { return slices.Contains(fields, name) }
	f.columns = slices.DeleteFunc(f.columns, isLeftOut)
	f.Query.Fields = slices.DeleteFunc(slices.Clone(f.Query.Fields), isLeftOut)
}

func (f *format) header() (text []byte) {
	if f.NDJSON {
		return nil
	}
	for _, name := range f.columns {
		text = appendCell(text, []byte(name))
	}
	return append(text[:len(text)-1], '\n')
}

func (f *format) appendPerson(text []byte, key string, id cloakroom.Pseudonym, fields client.Fields) []byte {
	cells := []string{key, id.String()}
	return f.appendRow(text, cells[len(cells)+len(f.Query.Fields)-len(f.columns):], fields)
}

// noFormula matches cells of the list that must not get an apostrophe: a negative amount, a database's null, and text that has one already.
var noFormula = regexp.MustCompile(`^(-\d[\d.,]*$|NULL$|\\N$|')`)

// keepsItsStart reports whether a cell of the list gets no apostrophe. With another separator than the comma, the first cell
// runs on into the next ones, so that a negative amount there begins a formula.
func keepsItsStart(cell string, column int) bool {
	return noFormula.MatchString(cell) && (column > 0 || cell[0] != '-')
}

// appendRow appends cells of the list, and then the fields.
func (f *format) appendRow(text []byte, cells []string, fields client.Fields) []byte {
	end := "\n"
	if f.NDJSON {
		text, end = append(text, '{'), "}\n"
	}
	for i, name := range f.columns {
		value, has := fields[name]
		if i < len(cells) {
			value, has = client.Text(cells[i]), true
		}
		switch {
		case f.NDJSON && has:
			text, _ = jsontext.AppendQuote(text, name)
			text = append(appendJSON(append(text, ':'), value), ',')
		case f.NDJSON:
		case !has:
			text = append(text, ',')
		case f.LeftJoin && i < len(cells) && keepsItsStart(cells[i], i):
			text = append(rows.AppendCell(text, rows.GuardFormulas([]byte(cells[i]))), ',')
		case i < len(cells):
			text = appendCell(text, []byte(cells[i]))
		case slices.Contains(f.JSON, name):
			text = appendCell(text, rows.GuardDoubtful(appendJSON(nil, value), true))
		default:
			text = appendCell(text, rows.GuardDoubtful([]byte(value.Text()), false))
		}
	}
	return append(text[:len(text)-1], end...)
}

// appendJSON appends a value on one line and without needless escapes, so that the value does not exceed its field's size limit
// when it is imported again.
func appendJSON(text []byte, value client.Value) []byte {
	raw, _ := value.MarshalJSON() // cannot fail, since the client has already parsed the value
	text, _ = jsontext.AppendFormat(text, raw)
	return text
}

// appendCell appends a cell and a comma. An apostrophe keeps a spreadsheet from
// running the cell as a formula, and an import from misreading it.
func appendCell(text, cell []byte) []byte {
	if rows.NeedsApostrophe(cell) {
		cell = append([]byte("'"), cell...)
	}
	return append(rows.AppendCell(text, rows.GuardFormulas(cell)), ',')
}
