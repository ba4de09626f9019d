package rows

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/xuri/excelize/v2"
)

// MaxWorkbook bounds an unpacked xlsx file, in bytes. It is held in memory.
const MaxWorkbook = 512 << 20

// The library's own errors may quote the file.
var (
	errWorkbook      = errors.New("the file is a zip archive, but not an intact .xlsx workbook: unpack it, or save it as .xlsx or CSV")
	errLargeWorkbook = fmt.Errorf("the workbook has more than %d MiB when unpacked: save it as CSV", MaxWorkbook>>20)
)

// examineWorkbook finds the sheet with the people.
func (f *File) examineWorkbook() error {
	book, err := openWorkbook(f.unpacked(f.in.whole()))
	if err != nil {
		return err
	}
	f.in.total = 0 // bytes say nothing about the progress
	var best header
	name, fitting := "", 0
	for _, candidate := range book.GetSheetList() {
		visible, _ := book.GetSheetVisible(candidate)
		if !strings.EqualFold(candidate, f.cfg.Sheet) && (f.cfg.Sheet != "" || !visible) {
			continue
		}
		h := f.cfg.findHeader(openSheet(book, candidate, 0, false))
		if h.matches > 1 || h.check(&f.cfg) == nil {
			fitting++
		}
		if name == "" || h.matches > best.matches {
			best, name = h, candidate
		}
	}
	switch {
	case book.SheetCount == 0 && name == "":
		return errWorkbook
	case name == "":
		return errors.New("the workbook has no such sheet: check --sheet")
	case fitting > 1:
		return fmt.Errorf("%d sheets have people: name one with --sheet", fitting)
	}
	return f.useTable(&best, func(io.Reader) records { return openSheet(book, name, len(best.names), f.cfg.IgnoreUnknown) })
}

func openWorkbook(src io.Reader) (*excelize.File, error) {
	packed, err := io.ReadAll(io.LimitReader(src, MaxWorkbook+1))
	if err != nil {
		return nil, err
	}
	if len(packed) > MaxWorkbook {
		return nil, errLargeWorkbook
	}
	if err := checkArchive(packed); err != nil {
		return nil, err
	}
	// With equal limits, the library never unpacks personal data into temporary files.
	book, err := excelize.OpenReader(bytes.NewReader(packed), excelize.Options{
		UnzipSizeLimit: MaxWorkbook, UnzipXMLSizeLimit: MaxWorkbook, ShortDatePattern: "yyyy-mm-dd",
	})
	if err != nil {
		return nil, errWorkbook
	}
	plainFormats(book)
	return book, nil
}

// checkArchive reads the sheets and their texts once. The library ignores wrong
// checksums, and takes broken XML for the end of a sheet.
func checkArchive(packed []byte) error {
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return errWorkbook
	}
	left := uint64(MaxWorkbook)
	for _, part := range archive.File {
		if part.UncompressedSize64 > left {
			return errLargeWorkbook
		}
		left -= part.UncompressedSize64
	}
	for _, part := range archive.File {
		if !strings.HasPrefix(part.Name, "xl/") || !strings.HasSuffix(part.Name, ".xml") {
			continue
		}
		text, err := part.Open()
		if err != nil {
			return errWorkbook
		}
		for tokens := xml.NewDecoder(text); err == nil; {
			_, err = tokens.Token()
		}
		if text.Close(); err != io.EOF {
			return errWorkbook
		}
	}
	return nil
}

// literals are the parts of a number format that do not show the value.
var literals = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]|[\\_*].`)

// plainFormats shows every date as YYYY-MM-DD and every number with all digits.
// Formats such as 00000 stay, because they hold the leading zeros of a code.
// The numbers are those of ECMA-376, part 1, 18.8.30.
func plainFormats(book *excelize.File) {
	if book.Styles == nil || book.Styles.CellXfs == nil {
		return
	}
	codes := map[int]string{}
	if book.Styles.NumFmts != nil {
		for _, format := range book.Styles.NumFmts.NumFmt {
			codes[format.NumFmtID] = strings.ToLower(literals.ReplaceAllString(format.FormatCode, ""))
			if strings.ContainsAny(codes[format.NumFmtID], "dy") {
				format.FormatCode, format.FormatCode16 = "yyyy-mm-dd", ""
			}
		}
	}
	const none, shortDate = -1, 14 // the format General would round long numbers
	for i := range book.Styles.CellXfs.Xf {
		style := &book.Styles.CellXfs.Xf[i]
		if style.NumFmtID == nil {
			style.NumFmtID = new(none)
		}
		id := *style.NumFmtID
		switch code, custom := codes[id]; {
		case custom && (strings.ContainsAny(code, "dy") || !strings.ContainsAny(code, "e,.")):
		case !custom && (14 <= id && id <= 17 || id == 22 || 27 <= id && id <= 31 || id == 36 || id == 57 || id == 58):
			*style.NumFmtID = shortDate
		case custom || id < 18 || id > 21: // 18 to 21 are times
			*style.NumFmtID = none
		}
	}
}

// sheet reads the rows of a sheet as records.
type sheet struct {
	rows  *excelize.Rows
	err   error
	width int  // shorter rows are filled up
	cut   bool // longer rows are cut
	line  int
	cells [][]byte
}

func openSheet(book *excelize.File, name string, width int, cut bool) *sheet {
	rows, err := book.Rows(name)
	return &sheet{rows: rows, err: err, width: width, cut: cut}
}

// Record returns the next row and its number.
func (s *sheet) Record() (cells [][]byte, line, cell int, err error) {
	var texts []string
	for len(texts) == 0 && s.err == nil && s.rows.Next() {
		s.line++
		texts, s.err = s.rows.Columns()
	}
	switch {
	case s.err != nil || s.rows.Error() != nil:
		return nil, s.line, 0, errWorkbook
	case len(texts) == 0:
		return nil, s.line, 0, io.EOF
	}
	s.cells = s.cells[:0]
	for _, text := range texts {
		s.cells = append(s.cells, []byte(text))
	}
	for len(s.cells) < s.width {
		s.cells = append(s.cells, nil)
	}
	if s.width > 0 && (s.cut || blank(s.cells[s.width:])) {
		s.cells = s.cells[:s.width]
	}
	return s.cells, s.line, 0, nil
}

// Rewind does nothing, because a row cannot swallow the next one.
func (*sheet) Rewind() {}
