package rows

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"cloakroom/cmd/cloakroom/internal/xlsx"
)

// MaxWorkbook bounds an unpacked xlsx file, in bytes.
const MaxWorkbook = xlsx.MaxBytes

// examineWorkbook finds the sheet with the people.
func (f *File) examineWorkbook() error {
	book, err := xlsx.Open(f.unpacked(f.in.whole()))
	if err != nil {
		return err
	}
	f.in.total = 0 // bytes say nothing about the progress
	var best header
	var chosen *xlsx.Sheet
	fitting := 0
	for _, candidate := range book.Sheets {
		if !strings.EqualFold(candidate.Name, f.cfg.Sheet) && (f.cfg.Sheet != "" || candidate.Hidden) {
			continue
		}
		top := openSheet(candidate, 0, false)
		h := f.cfg.findHeader(top)
		if err := unlessEnd(top.err); err != nil {
			return err
		}
		if h.matches > 1 || h.check(&f.cfg) == nil {
			fitting++
		}
		if chosen == nil || h.matches > best.matches {
			best, chosen = h, candidate
		}
	}
	switch {
	case chosen == nil:
		return errors.New("the workbook has no such sheet: check --sheet")
	case fitting > 1:
		return fmt.Errorf("%d sheets have people: name one with --sheet", fitting)
	}
	return f.useTable(&best, func(io.Reader) records { return openSheet(chosen, len(best.names), f.cfg.IgnoreUnknown) })
}

// sheet reads the rows of a sheet as records.
type sheet struct {
	rows  *xlsx.Rows
	err   error
	width int  // shorter rows are padded to this width
	cut   bool // longer rows are cut
	row   []xlsx.Cell
	cells [][]byte
}

func openSheet(s *xlsx.Sheet, width int, cut bool) *sheet {
	rows, err := s.Rows()
	return &sheet{rows: rows, err: err, width: width, cut: cut}
}

// Record returns the next row and its number.
func (s *sheet) Record() (cells [][]byte, line, cell int, err error) {
	if s.err == nil {
		s.row, line, s.err = s.rows.Next()
	}
	if s.err != nil {
		return nil, line, 0, s.err
	}
	s.cells = s.cells[:0]
	for _, c := range s.row {
		s.cells = append(s.cells, c.Text)
	}
	for len(s.cells) < s.width {
		s.cells = append(s.cells, nil)
	}
	if s.width > 0 && (s.cut || blank(s.cells[s.width:])) {
		s.cells = s.cells[:s.width]
	}
	return s.cells, line, 0, nil
}

// fault says why a cell of the last record has no usable value, or returns "".
func (s *sheet) fault(column int) string {
	switch {
	case column >= len(s.row):
		return ""
	case s.row[column].Error && !isCellError(s.row[column].Text): // table.setCell detects the usual errors, as it does in CSV
		return reasonCellError
	}
	return s.row[column].Fault
}

// Rewind does nothing, because a row of a sheet never spans several lines.
func (*sheet) Rewind() {}
