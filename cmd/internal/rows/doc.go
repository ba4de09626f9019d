// Package rows reads the files that are imported: CSV, TSV, JSON and xlsx.
//
// [Open] detects a file's format, and checks its columns against a [Config]. [File.Rows] then returns
// a [Reader], whose Next method yields one [Row] or one [Fault] at a time. [OpenList] reads the same
// tables for the commands that need only their pseudonyms. [NewCSV] reads a map.
//
// A Fault names a line and a column, but never their content, which is personal data. Even column
// names are reported only if the caller knows them already, because the first line of a file without
// a header is a person.
//
// Readers are not safe for concurrent use. The bytes of a row are valid until the next row is read.
package rows

import (
	"errors"
	"fmt"
)

// MaxRecord limits one record, in bytes, so that an unclosed quote cannot pull a whole file into
// memory. It is 16 times the maximum size of a subject.
const MaxRecord = 1 << 20

// Cell is the value of one field.
type Cell struct {
	Field int    // index in Config.Fields
	Value []byte // text, or JSON where Raw is set
	Raw   bool
	// StandIn says that the value looks like a mask, an export's error or ciphertext. It passes in the API's form, and a mask
	// also in a plain export.
	StandIn bool
	// MaybeMissing says that the value may be a program's word for none, such as nan. It is set only with Config.KeyIsID.
	MaybeMissing bool
}

// Row is one subject of a file.
type Row struct {
	Line        int     // where the row begins, from 1
	Key         []byte  // the key or the id; also set with a fault, if it could be read
	WrittenKey  []byte  // the key before it was trimmed, as older maps have it
	Subject     []byte  // an identity provider's name for the person
	Context     []byte  // binds sealed values to the person
	Cells       []Cell  // the good values; empty ones are left out
	Bad         []Fault // the values that cannot be used
	Doubt       string  // why the row may be no person, or ""; also set with a fault
	Masked      bool    // a value looks like a mask of Cloakroom
	Domain, TTL []byte  // only from JSON: raw JSON, or nil
}

func (r *Row) reset(line int) { *r = Row{Line: line, Cells: r.Cells[:0], Bad: r.Bad[:0]} }

// Reader yields the rows of a file. Next returns io.EOF at the end, and a *[Fault] for a bad row,
// after which it may be called again. Any other error is final.
type Reader interface {
	Next(*Row) error
}

// Fault is the reason why a row or a value is rejected.
type Fault struct {
	Line   int
	Column string // a name the caller knows already, or ""
	Reason string // a constant of this package, or the server's
}

// Error returns the line, the column and the reason.
func (f *Fault) Error() string {
	if f.Column == "" {
		return fmt.Sprintf("line %d: %s", f.Line, f.Reason)
	}
	return fmt.Sprintf("line %d, column %s: %s", f.Line, f.Column, f.Reason)
}

// The faults of a whole file.
var (
	ErrEmpty = errors.New("the file is empty")
	ErrUTF16 = errors.New("the file is UTF-16: convert it first, with iconv -f UTF-16 -t UTF-8")
)

// The reasons of faults that more than one reader gives.
const (
	reasonNotUTF8   = "not valid UTF-8: name the file's encoding with --encoding"
	reasonNoKey     = "the cell is empty, and it must name the row"
	reasonCellError = "is the error of a formula: correct the cell"
	reasonNotJSON   = "not a JSON value, and the field takes one: store text with --field FIELD.MEMBER=COLUMN"
)
