package rows

import (
	"errors"
	"fmt"
	"io"

	"cloakroom/cmd/internal/xlsx"
)

var errSeveralSheets = errors.New("sheets have people")

func (f *File) examineWorkbook() error {
	h, open, err := f.findSheet(f.cfg.findHeader, func(h *header) bool { return h.matches > 1 || h.check(&f.cfg) == nil })
	if errors.Is(err, errSeveralSheets) {
		return fmt.Errorf("%w: name one with --sheet", err)
	}
	if err != nil {
		return err
	}
	return f.useTable(&h, open)
}

// findSheet finds the sheet with the people. Only one sheet may have a header that fits.
func (f *File) findSheet(findHeader func(records) header, fits func(*header) bool) (header, opener, error) {
	book, err := xlsx.Open(f.unpacked(f.in.whole()), f.cfg.Sheet)
	if err != nil {
		return header{}, nil, err
	}
	f.in.total = 0 // bytes say nothing about the progress
	var best header
	var chosen *xlsx.Sheet
	fitting := 0
	for _, candidate := range book.Sheets {
		top := openSheet(candidate, 0, false)
		h := findHeader(top)
		if err := unlessEnd(top.err); err != nil {
			return best, nil, err
		}
		if fits(&h) {
			fitting++
		}
		if chosen == nil || h.matches > best.matches {
			best, chosen = h, candidate
		}
	}
	switch {
	case chosen == nil:
		return best, nil, errors.New("the workbook has no such sheet: check --sheet")
	case fitting > 1:
		return best, nil, fmt.Errorf("%d %w", fitting, errSeveralSheets)
	}
	return best, func(io.Reader) records { return openSheet(chosen, len(best.names), f.cfg.IgnoreUnknown) }, nil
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
	if s.width > 0 && (s.cut || Blank(s.cells[s.width:])) {
		s.cells = s.cells[:s.width]
	}
	return s.cells, line, 0, nil
}

// fault says why a cell of the last record has no usable value, or returns "".
func (s *sheet) fault(column int) string {
	if column >= len(s.row) {
		return ""
	}
	return faultOf(&s.row[column])
}

func faultOf(cell *xlsx.Cell) string {
	if cell.Error && !isCellError(cell.Text) { // table.setCell detects the usual errors, as it does in CSV
		return reasonCellError
	}
	return cell.Fault
}
