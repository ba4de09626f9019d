package xlsx

import (
	"cmp"
	"encoding/xml"
	"io"
	"strconv"
	"strings"
)

// Sheet is one sheet of a workbook.
type Sheet struct {
	book   *Book
	part   string
	merges map[position]int // from the first cell of a merged range to its last row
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

// parseRange reads a reference such as A1:B2, or that of a single cell.
func parseRange(ref string) (first, last position, ok bool) {
	from, to, _ := strings.Cut(ref, ":")
	first, firstOK := parsePosition(from)
	last, lastOK := parsePosition(cmp.Or(to, from))
	return first, last, firstOK && lastOK
}

// cellColumn returns the column of a cell. A cell without a reference is in the column next.
func cellColumn(start xml.StartElement, next int) (int, error) {
	column := next
	ok := next < maxColumns
	if ref := attribute(start, "r"); ref != "" {
		var p position
		p, ok = parsePosition(strings.ToUpper(ref))
		column = p.column
	}
	if !ok {
		return 0, ErrDamaged
	}
	return column, nil
}

// verify reads a sheet to its end, so that a sheet that is damaged or over a limit yields no rows. It also collects the
// shared texts that the sheet uses, and the merged ranges, which follow the rows in the file.
func (s *Sheet) verify() error {
	b := s.book
	p, err := b.open(s.part)
	if err != nil {
		return err
	}
	var rows, next, width int
	var rangeWidth int // a range can make each row this wide
	return p.each(func(start xml.StartElement) error {
		switch start.Name.Local {
		case "row":
			rows++
			next = 0
			width = 0
		case "c":
			column, err := cellColumn(start, next)
			if err != nil {
				return err
			}
			c, err := readContent(p.Token, "c")
			if err != nil {
				return err
			}
			if attribute(start, "t") == "s" {
				b.texts.use(c.text)
			}
			if _, last, ok := parseRange(c.array); ok {
				rangeWidth = max(rangeWidth, last.column+1)
				b.cells += last.column
			}
			next = column + 1
			if len(c.text) > 0 || c.formula {
				b.cells += max(next-width, 0)
				width = max(width, next)
			}
		case "mergeCell":
			if first, last, ok := parseRange(attribute(start, "ref")); ok && last.row > first.row {
				s.merges[first] = last.row
				rangeWidth = max(rangeWidth, first.column+1)
				b.merges++
			}
		}
		switch {
		case max(b.cells, rows*rangeWidth) > maxCells:
			return errCells
		case b.merges > maxMerges:
			return errMerges
		}
		return nil
	})
}

// Rows reads the rows of a sheet from its top.
type Rows struct {
	sheet  *Sheet
	tokens *xml.Decoder
	line   int
	cells  []Cell
	size   int                 // of the texts in cells
	spans  map[int]spannedCell // by column, the ranges that reach into this row
}

// spannedCell stands for the cells of a column, down to lastRow.
type spannedCell struct {
	Cell
	lastRow int
}

// Rows starts reading the sheet.
func (s *Sheet) Rows() (*Rows, error) {
	p, err := s.book.open(s.part)
	if err != nil {
		return nil, err
	}
	return &Rows{sheet: s, tokens: p.decoder, spans: map[int]spannedCell{}}, nil
}

// Next returns the next row that is not empty and its number, or io.EOF. The cells are valid
// until the next call. A cell that is merged over several rows appears in each of them.
func (r *Rows) Next() (cells []Cell, line int, err error) {
	r.cells = r.cells[:0]
	r.size = 0
	for column := 0; err == nil; {
		var token xml.Token
		token, err = r.tokens.RawToken() // skips the checks that verify has made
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
				r.fillSpans()
				return r.cells, r.line, nil
			}
		}
	}
	if err != io.EOF {
		err = ErrDamaged
	}
	return nil, r.line, err
}

// readCell reads a cell. A cell without a reference is in the column next. It returns the column after the cell.
func (r *Rows) readCell(start xml.StartElement, next int) (int, error) {
	column, err := cellColumn(start, next)
	if err != nil {
		return 0, err
	}
	c, err := readContent(r.tokens.RawToken, "c")
	if err != nil {
		return 0, err
	}
	style, _ := strconv.Atoi(attribute(start, "s"))
	cell := r.sheet.book.cell(attribute(start, "t"), style, c)
	if len(cell.Text) == 0 {
		return column + 1, nil
	}
	r.set(column, cell)
	if lastRow, merged := r.sheet.merges[position{r.line, column}]; merged {
		r.spans[column] = spannedCell{r.cells[column], lastRow}
	}
	if _, last, ok := parseRange(c.array); ok && cell.Fault == faultNoResult { // only the first cell of an array has the formula
		for i := column; i <= last.column; i++ {
			r.spans[i] = spannedCell{cell, last.row}
		}
	}
	return column + 1, nil
}

func (r *Rows) set(column int, cell Cell) {
	for len(r.cells) <= column {
		r.cells = append(r.cells, Cell{})
	}
	if size := r.size - len(r.cells[column].Text) + len(cell.Text); size <= maxText {
		r.size = size
	} else {
		cell = faulty(faultLongRow)
	}
	r.cells[column] = cell
}

func (r *Rows) fillSpans() {
	for column, span := range r.spans {
		if span.lastRow < r.line {
			delete(r.spans, column)
		} else {
			r.set(column, span.Cell)
		}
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
	saved   bool   // there is an element for the value, even if it is empty
	formula bool
	array   string // the range that an array formula fills
}

// readContent reads up to the end of an element. It leaves out phonetic readings (rPh).
func readContent(next func() (xml.Token, error), element string) (c content, _ error) {
	for inText, phonetic := false, false; ; {
		token, err := next()
		if err != nil {
			return c, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			if t.Name.Local == "is" {
				c.text = nil // some programs write an inline text as a value too
			}
			inText = t.Name.Local == "v" && c.text == nil || t.Name.Local == "t" && !phonetic
			phonetic = phonetic || t.Name.Local == "rPh"
			c.saved = c.saved || inText
			if t.Name.Local == "f" {
				c.formula = true
				if attribute(t, "t") == "array" {
					c.array = attribute(t, "ref")
				}
			}
		case xml.CharData:
			if inText {
				c.text = append(c.text, t...)
			}
			if len(c.text) > maxText {
				return c, errLongText
			}
		case xml.EndElement:
			if t.Name.Local == element {
				return c, nil
			}
			inText, phonetic = false, phonetic && t.Name.Local != "rPh"
		}
	}
}
