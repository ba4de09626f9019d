package xlsx

import (
	"encoding/xml"
	"io"
	"slices"
	"strconv"
	"strings"
)

// maxColumns is how wide a sheet can be.
const maxColumns = 16384

// Sheet is one sheet of a workbook.
type Sheet struct {
	Name   string
	Hidden bool

	book   *Book
	part   string
	merges map[position]int // from the first cell of a merged range to its last row; nil until the sheet is verified
}

// position is the place of a cell. Rows count from 1, columns from 0.
type position struct{ row, column int }

// parsePosition reads a reference such as AB12.
func parsePosition(ref string) (p position, ok bool) {
	digits := strings.TrimLeft(ref, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
	letters := ref[:len(ref)-len(digits)]
	for _, letter := range letters {
		p.column = p.column*26 + int(letter-'A') + 1
	}
	p.column--
	p.row, _ = strconv.Atoi(digits)
	return p, 0 < len(letters) && len(letters) <= 3 && p.column < maxColumns
}

// verify reads a sheet to its end, so that a damaged sheet yields no rows. It also collects the merged
// ranges, which follow the rows in the file.
func (s *Sheet) verify() error {
	merges := map[position]int{}
	err := s.book.each(s.part, func(_ *xml.Decoder, start xml.StartElement) error {
		if start.Name.Local == "mergeCell" {
			from, to, _ := strings.Cut(attribute(start, "ref"), ":")
			first, _ := parsePosition(from)
			if last, _ := parsePosition(to); last.row > first.row {
				merges[first] = last.row
			}
		}
		return nil
	})
	if err == nil {
		s.merges = merges
	}
	return err
}

// Rows reads the rows of a sheet from its top.
type Rows struct {
	sheet  *Sheet
	tokens *xml.Decoder
	line   int
	cells  []Cell
	merged []mergedCell // the ranges that reach into this row
}

type mergedCell struct {
	Cell
	column, lastRow int
}

// Rows starts reading the sheet.
func (s *Sheet) Rows() (*Rows, error) {
	if s.merges == nil {
		if err := s.verify(); err != nil {
			return nil, err
		}
	}
	tokens, err := s.book.open(s.part)
	return &Rows{sheet: s, tokens: tokens}, err
}

// Next returns the next row that is not empty and its number, or io.EOF. The cells are valid
// until the next call. A cell that is merged over several rows appears in each of them.
func (r *Rows) Next() (cells []Cell, line int, err error) {
	r.cells = r.cells[:0]
	for column := 0; err == nil; {
		var token xml.Token
		token, err = r.tokens.RawToken() // skips the check for matching tags, which verify has made
		switch t := token.(type) {
		case xml.StartElement:
			if t.Name.Local == "row" {
				number, _ := strconv.Atoi(attribute(t, "r"))
				r.line, column = max(number, r.line+1), 0
			} else if t.Name.Local == "c" {
				column, err = r.readCell(t, column)
			}
		case xml.EndElement:
			if t.Name.Local == "row" && len(r.cells) > 0 {
				r.fillMerged()
				return r.cells, r.line, nil
			}
		}
	}
	if err != io.EOF {
		err = ErrDamaged
	}
	return nil, r.line, err
}

// readCell reads a cell. A cell without a reference is in the given column. It returns the next column.
func (r *Rows) readCell(start xml.StartElement, column int) (int, error) {
	if ref := attribute(start, "r"); ref != "" {
		p, ok := parsePosition(strings.ToUpper(ref))
		if !ok {
			return 0, ErrDamaged
		}
		column = p.column
	}
	c, err := readContent(r.tokens.RawToken, "c")
	if err != nil || column >= maxColumns {
		return 0, ErrDamaged
	}
	style, _ := strconv.Atoi(attribute(start, "s"))
	if cell := r.sheet.book.cell(attribute(start, "t"), style, c); len(cell.Text) > 0 {
		r.set(column, cell)
		if lastRow, merged := r.sheet.merges[position{r.line, column}]; merged {
			r.merged = append(r.merged, mergedCell{cell, column, lastRow})
		}
	}
	return column + 1, nil
}

func (r *Rows) set(column int, cell Cell) {
	for len(r.cells) <= column {
		r.cells = append(r.cells, Cell{})
	}
	r.cells[column] = cell
}

func (r *Rows) fillMerged() {
	r.merged = slices.DeleteFunc(r.merged, func(m mergedCell) bool { return m.lastRow < r.line })
	for _, m := range r.merged {
		r.set(m.column, m.Cell)
	}
}

func attribute(start xml.StartElement, name string) string {
	for _, a := range start.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// content is the XML content of a cell or a shared string.
type content struct {
	text    []byte // of the value, or of all runs of a rich text
	formula bool
}

// readContent reads up to the end of an element. It leaves out phonetic readings (rPh).
func readContent(next func() (xml.Token, error), element string) (c content, _ error) {
	for inText, phonetic := false, false; ; {
		token, err := next()
		if err != nil {
			return c, ErrDamaged
		}
		switch t := token.(type) {
		case xml.StartElement:
			if t.Name.Local == "is" {
				c.text = nil // some programs write an inline text as a value too
			}
			inText = t.Name.Local == "v" && c.text == nil || t.Name.Local == "t" && !phonetic
			phonetic, c.formula = phonetic || t.Name.Local == "rPh", c.formula || t.Name.Local == "f"
		case xml.CharData:
			if inText {
				c.text = append(c.text, t...)
			}
		case xml.EndElement:
			if t.Name.Local == element {
				return c, nil
			}
			inText, phonetic = false, phonetic && t.Name.Local != "rPh"
		}
	}
}
