// Package xlsx reads the cells of an .xlsx workbook (ECMA-376) as text, row by row.
//
// [Open] returns a [Book]. Call [Sheet.Rows] on one of its sheets, and then [Rows.Next] until io.EOF.
//
// A [Cell] holds its value, and not the text that its format displays. If the value cannot be known,
// the cell has the reason. DESIGN.md says why no library does this.
//
// Nothing goes to a temporary file, and no error quotes the workbook. The package is not
// safe for concurrent use.
package xlsx

import (
	"archive/zip"
	"bytes"
	"cmp"
	"errors"
	"io"
	"path"
	"strings"
)

// ErrDamaged means that a file is no workbook.
var ErrDamaged = errors.New("the file is a zip archive, but not an intact .xlsx workbook: unpack it, or save it as .xlsx or CSV")

// Book is an open workbook. It holds the packed file and the shared texts of its Sheets in memory.
type Book struct {
	Sheets []*Sheet

	files        map[string]*zip.File // by name in lower case
	texts        texts
	formats      []*format // indexed by a cell's style
	date1904     bool
	uncalculated bool // its program has not calculated the formulas
	cells        int  // so far, for maxCells
	merges       int  // so far, for maxMerges
}

// Open reads a workbook, and verifies the sheet with the given name. Without a name, it takes all visible sheets.
func Open(src io.Reader, sheet string) (*Book, error) {
	packed, err := io.ReadAll(io.LimitReader(src, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(packed) > maxBytes {
		return nil, errBytes
	}
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, ErrDamaged
	}
	b := &Book{files: map[string]*zip.File{}}
	left := uint64(maxBytes)
	for _, file := range archive.File {
		if file.UncompressedSize64 > left {
			return nil, errBytes
		}
		left -= file.UncompressedSize64
		b.files[strings.ToLower(strings.ReplaceAll(file.Name, `\`, "/"))] = file
	}
	if err := b.load(sheet); err != nil {
		return nil, err
	}
	return b, nil
}

// load verifies the wanted sheets, and reads the parts that they share.
func (b *Book) load(wanted string) error {
	top, _ := b.relations("") // on error, the usual name is tried
	name := cmp.Or(top["officeDocument"], "xl/workbook.xml")
	var workbook struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Calculation struct {
			OnLoad bool `xml:"fullCalcOnLoad,attr"`
			OnSave bool `xml:"calcOnSave,attr"`
		} `xml:"calcPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	workbook.Calculation.OnSave = true // the default
	related, err := b.relations(name)
	if err != nil {
		return err
	}
	if err := b.decode(name, &workbook); err != nil {
		return err
	}
	if len(workbook.Sheets) == 0 {
		return ErrDamaged
	}
	b.date1904 = workbook.Properties.Date1904
	b.uncalculated = workbook.Calculation.OnLoad || !workbook.Calculation.OnSave
	seen := map[string]bool{} // a part that many sheets name would be read many times
	for _, s := range workbook.Sheets {
		visible := s.State == "" || s.State == "visible"
		if !strings.EqualFold(s.Name, wanted) && (wanted != "" || !visible) {
			continue
		}
		sheet := &Sheet{book: b, part: related["#"+s.ID], merges: map[position]int{}}
		if seen[sheet.part] {
			return ErrDamaged
		}
		seen[sheet.part] = true
		if err := sheet.verify(); err != nil {
			return err
		}
		b.Sheets = append(b.Sheets, sheet)
	}
	if err := b.loadFormats(cmp.Or(related["styles"], "xl/styles.xml")); err != nil {
		return err
	}
	return b.loadTexts(cmp.Or(related["sharedStrings"], "xl/sharedstrings.xml"))
}

// relations returns the parts that the named part refers to. Each is listed under "#" plus its id,
// and under its type.
func (b *Book) relations(name string) (map[string]string, error) {
	var list struct {
		Relationship []struct {
			ID     string `xml:"Id,attr"`
			Type   string `xml:"Type,attr"`
			Target string `xml:"Target,attr"`
		}
	}
	folder, file := path.Split(name)
	err := b.decode(folder+"_rels/"+file+".rels", &list)
	related := map[string]string{}
	for _, r := range list.Relationship {
		target, absolute := strings.CutPrefix(strings.ToLower(strings.ReplaceAll(r.Target, `\`, "/")), "/")
		if !absolute {
			target = path.Join(folder, target)
		}
		related["#"+r.ID], related[path.Base(r.Type)] = target, target
	}
	return related, err
}

func (b *Book) loadTexts(name string) error {
	if b.files[name] == nil {
		return nil
	}
	p, err := b.open(name)
	if err != nil {
		return err
	}
	return b.texts.load(p)
}

func (b *Book) loadFormats(name string) error {
	if b.files[name] == nil {
		return nil
	}
	type entry struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	}
	var styles struct {
		Custom []entry `xml:"numFmts>numFmt"`
		Cells  []entry `xml:"cellXfs>xf"`
	}
	if err := b.decode(name, &styles); err != nil {
		return err
	}
	byID := map[int]*format{}
	size := 0
	for _, f := range styles.Custom {
		size += len(f.Code)
		if len(f.Code) > maxFormat || size > maxFormats {
			return errSettings
		}
		byID[f.ID] = new(parseFormat(f.Code))
	}
	for _, style := range styles.Cells {
		if byID[style.ID] == nil {
			byID[style.ID] = new(builtinFormat(style.ID))
		}
		b.formats = append(b.formats, byID[style.ID])
	}
	return nil
}
