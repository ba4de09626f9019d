package exporter

import (
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/rows"
)

// format writes people as CSV or NDJSON that import can read back.
type format struct {
	*Config
	columns []string // key, pseudonym, fields
}

func newFormat(cfg *Config, key string) *format {
	columns := append([]string{rows.PseudonymColumn}, cfg.Query.Fields...)
	for slices.ContainsFunc(columns, func(name string) bool { return rows.Fold(name) == rows.Fold(key) }) {
		key = "key_" + key
	}
	if key != "" {
		columns = slices.Insert(columns, 0, key)
	}
	return &format{cfg, columns}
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
	end := "\n"
	if f.NDJSON {
		text, end = append(text, '{'), "}\n"
	}
	for i, name := range f.columns {
		value, has := fields[name]
		switch len(f.columns) - len(f.Query.Fields) - i {
		case 2:
			value, has = client.Text(key), true
		case 1:
			value, has = client.Text(id.String()), true
		}
		switch {
		case f.NDJSON && has:
			text, _ = jsontext.AppendQuote(text, name)
			text = append(appendJSON(append(text, ':'), value), ',')
		case f.NDJSON:
		case !has:
			text = append(text, ',')
		case slices.Contains(f.JSON, name):
			text = appendCell(text, appendJSON(nil, value))
		default:
			text = appendCell(text, []byte(value.Text()))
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
	return append(rows.AppendCell(text, cell), ',')
}
