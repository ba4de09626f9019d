package rows

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"

	"cloakroom/internal/charset"
)

// maxMapRecord is the limit of [NewCSV], in bytes. A crash can leave a long run of zeros at the end of a map.
const maxMapRecord = 64 << 20

// CSV reads records with encoding/csv, and limits their size.
type CSV struct {
	reader *csv.Reader
	feed   *csvFeed
	text   []byte // the memory behind cells
	cells  [][]byte
	err    error // the final one
}

// NewCSV returns a reader of a map, or of other text that follows RFC 4180. The separator must not be
// a quote or a line end.
func NewCSV(src io.Reader, comma byte) (*CSV, error) {
	in := bufio.NewReader(src)
	start, err := in.Peek(len(charset.Mark))
	if err != nil && err != io.EOF {
		return nil, err
	}
	if bytes.HasPrefix(start, []byte("\xff\xfe")) || bytes.HasPrefix(start, []byte("\xfe\xff")) {
		return nil, ErrUTF16
	}
	c := newCSV(in, comma, maxMapRecord, nil)
	if string(start) == charset.Mark {
		skipped, _ := in.Discard(len(start))
		c.feed.lines.offset = int64(skipped)
	}
	return c, nil
}

// newCSV returns a reader of records of up to limit bytes. The dialect may be nil.
func newCSV(src io.Reader, comma byte, limit int, d *dialect) *CSV {
	feed := &csvFeed{lines: newLineReader(src, limit), limit: limit, dialect: d}
	reader := csv.NewReader(feed)
	reader.Comma = rune(comma)
	reader.FieldsPerRecord = -1
	reader.ReuseRecord = true
	return &CSV{reader: reader, feed: feed}
}

// Offset returns how many bytes of the file are consumed.
func (c *CSV) Offset() int64 { return c.feed.lines.offset }

// lastLine returns the line on which the last record ends.
func (c *CSV) lastLine() int { return c.feed.lines.line }

// Record returns the cells of the next record and the line on which it begins. If the error is a
// *[Fault], it has no column name, and cell is the position of the faulty cell. Any other error is final.
// The cells are valid until the next call.
func (c *CSV) Record() (cells [][]byte, line, cell int, err error) {
	if c.err != nil {
		return nil, c.feed.start, 0, c.err
	}
	c.feed.size = 0
	record, err := c.reader.Read()
	line = c.feed.start
	if err != nil {
		return nil, line, len(record), c.explain(err)
	}
	c.text = c.text[:0]
	c.cells = c.cells[:0]
	for _, text := range record {
		from := len(c.text)
		c.text = append(c.text, text...)
		c.cells = append(c.cells, c.text[from:len(c.text):len(c.text)])
	}
	return c.cells, line, 0, nil
}

// explain returns a [Fault] for a misplaced quote within one line. After a quote that has joined several lines,
// nothing shows where the next record begins, so that error is final.
func (c *CSV) explain(err error) error {
	line := c.feed.start
	switch {
	case !errors.As(err, new(*csv.ParseError)):
		c.err = err
	case c.lastLine() > line:
		c.err = fmt.Errorf("line %d: a quote is opened and not closed at the end of a cell, so the rest of the file cannot be read: "+
			"correct the quotes of that record", line)
	case errors.Is(err, csv.ErrBareQuote):
		return &Fault{Line: line, Reason: "a quote appears inside a cell that is not quoted"}
	case c.feed.ended:
		return &Fault{Line: line, Reason: "a quote is opened and never closed"}
	default:
		return &Fault{Line: line, Reason: "text follows the closing quote"}
	}
	return c.err
}

// csvFeed gives encoding/csv one line at a time. So it knows the size and the lines of the current record.
type csvFeed struct {
	lines   *lineReader
	limit   int
	dialect *dialect

	start  int    // the first line of the record
	size   int    // of the record so far
	latest []byte // the last line, as the file has it
	unread []byte // the rest of that line, as encoding/csv gets it
	ended  bool
}

func (f *csvFeed) Read(p []byte) (int, error) {
	for len(f.unread) == 0 {
		if f.size == 0 {
			f.start = f.lines.line + 1
		}
		text, err := f.lines.next()
		if err != nil {
			f.ended = true
			return 0, err
		}
		if f.size == 0 && len(trimEnd(text)) == 0 {
			continue
		}
		f.size += len(text)
		if f.size > f.limit {
			return 0, fmt.Errorf("%w, or close its quote", tooLong(f.start, "the record"))
		}
		f.latest = text
		f.unread = text
		if f.dialect != nil {
			f.unread = f.dialect.rewrite(text)
		}
	}
	n := copy(p, f.unread)
	f.unread = f.unread[n:]
	return n, nil
}

// trimEnd cuts LF, CRLF, and a CR that is the last byte of the file.
func trimEnd(line []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
}
