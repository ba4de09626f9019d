// Package xlsx reads the cells of an .xlsx workbook (ECMA-376) as text, row by row.
//
// [Open] returns a [Book]. Call [Sheet.Rows] on one of its sheets, and then [Rows.Next] until io.EOF.
//
// A [Cell] holds its value, and not the text that its format displays. If the value cannot be known,
// the cell has the reason. The streaming reader of excelize cannot do that: it reports neither the
// type nor the format of a cell, and it rounds numbers.
//
// Nothing goes to a temporary file, and no error quotes the workbook. The package is not
// safe for concurrent use.
package xlsx

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// MaxBytes bounds a workbook, packed and unpacked.
const MaxBytes = 512 << 20

// The faults of a whole workbook.
var (
	ErrDamaged  = errors.New("the file is a zip archive, but not an intact .xlsx workbook: unpack it, or save it as .xlsx or CSV")
	ErrTooLarge = fmt.Errorf("the workbook has more than %d MiB when unpacked: save it as CSV", MaxBytes>>20)
)

// Book is an open workbook. It holds the packed file and the shared texts in memory.
type Book struct {
	Sheets []*Sheet

	parts    map[string]*zip.File // by name in lower case
	texts    [][]byte             // the shared strings, which cells refer to by index
	formats  []format             // indexed by a cell's style
	date1904 bool
}

// Open reads a workbook.
func Open(src io.Reader) (*Book, error) {
	packed, err := io.ReadAll(io.LimitReader(src, MaxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(packed) > MaxBytes {
		return nil, ErrTooLarge
	}
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, ErrDamaged
	}
	b, left := &Book{parts: map[string]*zip.File{}}, uint64(MaxBytes)
	for _, part := range archive.File {
		if part.UncompressedSize64 > left {
			return nil, ErrTooLarge
		}
		left -= part.UncompressedSize64
		b.parts[strings.ToLower(strings.ReplaceAll(part.Name, `\`, "/"))] = part
	}
	if b.load() != nil || len(b.Sheets) == 0 {
		return nil, ErrDamaged
	}
	return b, nil
}

// load reads the parts that all sheets share.
func (b *Book) load() error {
	top, _ := b.relations("") // on error, the usual name is tried
	name := cmp.Or(top["officeDocument"], "xl/workbook.xml")
	var workbook struct {
		Properties struct {
			Date1904 bool `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
	}
	related, err := b.relations(name)
	if err = errors.Join(err, b.decode(name, &workbook)); err != nil {
		return err
	}
	b.date1904 = workbook.Properties.Date1904
	for _, s := range workbook.Sheets {
		b.Sheets = append(b.Sheets, &Sheet{Name: s.Name, Hidden: s.State != "" && s.State != "visible", book: b, part: related["#"+s.ID]})
	}
	return errors.Join(b.loadTexts(cmp.Or(related["sharedStrings"], "xl/sharedstrings.xml")), b.loadFormats(cmp.Or(related["styles"], "xl/styles.xml")))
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

// open returns a decoder for a part. It needs no closing, because the archive is in memory.
func (b *Book) open(name string) (*xml.Decoder, error) {
	part := b.parts[name]
	if part == nil {
		return nil, ErrDamaged
	}
	text, err := part.Open()
	if err != nil {
		return nil, ErrDamaged
	}
	return xml.NewDecoder(text), nil
}

// each visits the elements of a part. It reads to the end, where the checksum is verified.
func (b *Book) each(name string, visit func(*xml.Decoder, xml.StartElement) error) error {
	d, err := b.open(name)
	for err == nil {
		var token xml.Token
		if token, err = d.Token(); err == io.EOF {
			return nil
		}
		if start, ok := token.(xml.StartElement); ok {
			err = visit(d, start)
		}
	}
	return ErrDamaged
}

func (b *Book) decode(name string, into any) error {
	return b.each(name, func(d *xml.Decoder, root xml.StartElement) error { return d.DecodeElement(into, &root) })
}

func (b *Book) loadTexts(name string) error {
	if b.parts[name] == nil {
		return nil
	}
	return b.each(name, func(d *xml.Decoder, start xml.StartElement) error {
		if start.Name.Local != "si" {
			return nil
		}
		c, err := readContent(d.Token, "si")
		b.texts = append(b.texts, unescape(c.text))
		return err
	})
}

func (b *Book) loadFormats(name string) error {
	if b.parts[name] == nil {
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
	err := b.decode(name, &styles)
	custom := map[int]format{}
	for _, f := range styles.Custom {
		custom[f.ID] = parseFormat(f.Code)
	}
	for _, style := range styles.Cells {
		f, ok := custom[style.ID]
		if !ok {
			f = builtinFormat(style.ID)
		}
		b.formats = append(b.formats, f)
	}
	return err
}
