package rows

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"regexp"

	"cloakroom/internal/charset"
	"cloakroom/internal/fieldtype"
)

// Config describes how to read a file. Only Fields and JSON must be set.
type Config struct {
	// Fields are the names a row may give values for, and JSON says which of
	// them take a JSON value.
	Fields []string
	JSON   []bool
	// Types has the type of each field, to which the cells of a workbook are compared. The default is text.
	Types []fieldtype.Type
	// Columns says where the value of FIELD or FIELD.MEMBER is: a column, a
	// path such as profile.email, or a template such as "{First} {Last}".
	// "" leaves the field out.
	Columns map[string]string
	// Key is the column that names a row. Subject is the column with an
	// identity provider's name for the person.
	Key, Subject string
	// KeyIsID says that the key is a pseudonym, which [ParseID] will read.
	KeyIsID bool
	// Context is the column that binds sealed values to the person, or "".
	Context string
	// IgnoreUnknown leaves out columns and members that are not used.
	IgnoreUnknown bool
	// Null lists the texts that mean no value, besides \N.
	Null []string
	// Encoding is that of a text without a byte order mark. The default is UTF-8.
	Encoding charset.Encoding

	// Open detects these if they are not set.
	Format    Format
	Comma     byte
	Backslash Backslash
	Sheet     string // of a workbook
	List      string // path to the list of people in a JSON document

	// Note is called with messages for the user about what was detected, and what may be misread.
	Note func(text string)

	mostlyPlain func(field int) bool // see [File.mostlyPlain]
}

// Format is the kind of a text file.
type Format uint8

// The formats.
const (
	Delimited Format = iota + 1 // CSV or TSV
	JSON                        // lines, an array, or a document that holds an array
)

// File is a file whose format is known.
type File struct {
	cfg      Config
	in       *input
	lines    int
	zip      bool // it is compressed with gzip
	workbook bool
	isList   bool // for a command that has no flags for the format
	slashes  backslashStats
	open     func(raw io.Reader) (Reader, error) // reads the file's bytes as rows

	plainLead []int // how many more plain values than masks each field has; nil until a mask is found
	counting  bool  // plainLead is being filled
}

var jsonStart = regexp.MustCompile(`^\s*(\{\s*["}]|\[\s*[{\]])`)

// Open examines a file and checks its columns against cfg. If src cannot seek,
// it sees only the first [PipePreview] bytes.
func Open(src io.Reader, cfg Config) (*File, error) {
	f, err := newFile(src, cfg)
	if err != nil {
		return nil, err
	}
	switch {
	case f.workbook:
		err = f.examineWorkbook()
	case cfg.Format == JSON, cfg.Format == 0 && jsonStart.Match(head(f.text(f.in.preview()), 4<<10)):
		err = f.examineJSON()
	default:
		err = f.examineDelimited()
	}
	if err != nil {
		return nil, f.explain(err)
	}
	return f, nil
}

var (
	vCardStart = regexp.MustCompile(`^\s*(?i:BEGIN:VCARD)`)
	// ldifStart matches the first entry, after comments, their continued lines and the version.
	ldifStart = regexp.MustCompile(`^(([# ].*|version: *1\s*|\r)?\n)*(?i:dn):`)
)

// explain replaces the reason for refusing a file if that has a known format which is not read.
func (f *File) explain(refusal error) error {
	switch top := head(f.text(f.in.preview()), 64<<10); {
	case vCardStart.Match(top):
		return errors.New("the file is a vCard file, which cannot be imported: export the contacts as CSV")
	case ldifStart.Match(top):
		return errors.New("the file is LDIF, which cannot be imported: export the entries as CSV or JSON")
	}
	return refusal
}

// newFile detects the compression of a file, and whether it is a workbook.
func newFile(src io.Reader, cfg Config) (*File, error) {
	if cfg.Note == nil {
		cfg.Note = func(string) {}
	}
	cfg.Note = onceEach(cfg.Note)
	in, err := newInput(src)
	if err != nil {
		return nil, err
	}
	f := &File{cfg: cfg, in: in}
	f.cfg.mostlyPlain = f.mostlyPlain
	f.zip = bytes.HasPrefix(head(in.preview(), 2), []byte("\x1f\x8b"))
	magic := head(f.unpacked(in.preview()), 8)
	begins := func(text string) bool { return bytes.HasPrefix(magic, []byte(text)) }
	switch {
	case begins("PK\x03\x04"):
		f.workbook = true
	case begins("\xd0\xcf\x11\xe0"):
		err = errors.New("the file is an .xls workbook or has a password: save it as .xlsx without a password")
	case begins("\x28\xb5\x2f\xfd"), begins("\xfd7zXZ"), begins("BZh9"), begins("7z\xbc\xaf"):
		err = errors.New("the file is compressed, but not with gzip: unpack it first")
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Rows returns the rows from the beginning. A long pipe allows that only once.
func (f *File) Rows() (Reader, error) { return f.open(f.in.whole()) }

// Preview calls visit for each row, including bad ones, until visit returns false. It does not affect
// a [Reader]. It sees only the first [PipePreview] bytes of a pipe.
func (f *File) Preview(visit func(*Row) bool) error {
	source, err := f.open(f.in.preview())
	if err != nil {
		return err
	}
	return each(source, visit)
}

func each(source Reader, visit func(*Row) bool) error {
	var row Row
	for {
		err := source.Next(&row)
		if _, bad := err.(*Fault); err != nil && !bad {
			return unlessEnd(err)
		}
		if !visit(&row) {
			return nil
		}
	}
}

// Start returns the bytes of the file, unpacked but not decoded. It does not affect a [Reader]. It ends with an error
// after the first [PipePreview] bytes of a pipe.
func (f *File) Start() io.Reader { return f.unpacked(f.in.preview()) }

// Lines returns how many lines Open has seen, as an estimate of the rows.
func (f *File) Lines() int { return f.lines }

// Progress returns how many bytes Rows has read, and the size of the file, which
// is 0 if it is not known. It is safe for concurrent use.
func (f *File) Progress() (read, size int64) { return f.in.read.Load(), f.in.total }

func (f *File) unpacked(raw io.Reader) io.Reader {
	if !f.zip {
		return raw
	}
	r, err := gzip.NewReader(raw)
	if err != nil {
		return failing{fmt.Errorf("unpack the file: %w", err)}
	}
	return r
}
