package rows

import (
	"bytes"
	"io"
)

// CSV reads records. It reads valid input as encoding/csv does: lines end with LF or CRLF, empty lines
// are skipped, and CRLF inside quotes becomes LF.
//
// It differs for broken records. A record is limited to [MaxRecord], and after a fault reading
// continues on the record's second line. So an unclosed quote loses one row, not the rest of the file.
type CSV struct {
	buf   *buffer
	comma byte

	// Deviations from RFC 4180:
	lenient  bool // spaces may surround a quoted cell, and TSV may have quotes inside a plain one
	escapes  bool // a backslash escapes the next byte
	noQuotes bool // with escapes: a quote is an ordinary character

	line   int // of data[0], from 1
	cells  [][]byte
	text   []byte // unquoted cells, when they differ from the file
	spans  []span
	broken []byte // the first line of the last record with a misplaced quote
	rewind int    // bytes of the last record that Rewind gives back
}

// span locates a cell in CSV.text or in the buffer.
type span struct {
	from, to int
	unquoted bool // in CSV.text, not in the buffer
}

// NewCSV returns a reader of records whose cells are separated by comma. The separator must not be
// a quote or a line end.
func NewCSV(src io.Reader, comma byte) (*CSV, error) {
	c := &CSV{buf: newBuffer(src), comma: comma, line: 1}
	if err := c.buf.start(); err != nil {
		return nil, err
	}
	return c, nil
}

// Offset returns how many bytes of the file are consumed.
func (c *CSV) Offset() int64 { return c.buf.offset }

// scan is the outcome of scanning a record.
type scan uint8

const (
	scanDone     scan = iota
	scanMore          // the record continues beyond the buffer
	scanBare          // a quote inside a cell that does not begin with one
	scanQuote         // text after the closing quote
	scanUnclosed      // the file ends inside quotes
)

var scanReasons = map[scan]string{
	scanBare:     "a quote appears inside a cell that is not quoted",
	scanQuote:    "text follows the closing quote",
	scanUnclosed: "a quote is opened and never closed",
}

// Record returns the cells of the next record and the line on which it begins. If the error is a
// *[Fault], it has no column name, and cell is the position of the faulty cell. The cells are valid
// until the next call.
func (c *CSV) Record() (cells [][]byte, line, cell int, err error) {
	for {
		n, ok := c.buf.line()
		line = c.line
		switch {
		case !ok:
			c.buf.skipLine()
			c.line++
			return nil, line, 0, &Fault{Line: line, Reason: reasonTooLong}
		case n == 0 && c.buf.err != io.EOF:
			return nil, line, 0, c.buf.err
		case n == 0:
			return nil, line, 0, io.EOF
		}
		text := trimEnd(c.buf.data[:n], c.buf.err == io.EOF && n == len(c.buf.data))
		if len(text) == 0 {
			c.buf.consume(n)
			c.line++
			continue
		}
		if bytes.IndexByte(text, '"') < 0 && (!c.escapes || bytes.IndexByte(text, '\\') < 0) {
			c.split(text)
			c.buf.consume(n)
			c.line++
			c.rewind = 0
			return c.cells, line, 0, nil
		}
		return c.quoted()
	}
}

// trimEnd cuts LF, CRLF, and a CR that is the last byte of the file.
func trimEnd(line []byte, last bool) []byte {
	n := len(line)
	if n > 0 && line[n-1] == '\n' {
		n--
		last = true
	}
	if last && n > 0 && line[n-1] == '\r' {
		n--
	}
	return line[:n]
}

// split cuts a line without quotes.
func (c *CSV) split(text []byte) {
	c.cells = c.cells[:0]
	for {
		i := bytes.IndexByte(text, c.comma)
		if i < 0 {
			c.cells = append(c.cells, text)
			return
		}
		c.cells, text = append(c.cells, text[:i]), text[i+1:]
	}
}

// quoted reads a record with quotes or escapes in its first line.
func (c *CSV) quoted() (cells [][]byte, line, cell int, err error) {
	line = c.line
	n, lines, outcome := c.scan()
	for outcome == scanMore && len(c.buf.data) <= MaxRecord && c.buf.err == nil {
		c.buf.fill()
		n, lines, outcome = c.scan()
	}
	if outcome == scanMore && c.buf.err != nil && c.buf.err != io.EOF {
		return nil, line, 0, c.buf.err
	}
	if outcome != scanDone || n > MaxRecord {
		reason, ok := scanReasons[outcome]
		if !ok {
			reason = reasonTooLong
		}
		cell = len(c.spans)
		first, _ := c.buf.line()
		c.broken = append(c.broken[:0], c.buf.data[:first]...)
		c.buf.skipLine()
		c.line++
		return nil, line, cell, &Fault{Line: line, Reason: reason}
	}
	c.cells = c.cells[:0]
	for _, s := range c.spans {
		from := c.buf.data
		if s.unquoted {
			from = c.text
		}
		c.cells = append(c.cells, from[s.from:s.to:s.to])
	}
	first, _ := c.buf.line()
	c.rewind = n - first
	c.buf.consume(n)
	c.line += lines
	return c.cells, line, 0, nil
}

// Rewind goes back to the second line of the last record, if that had several lines. Call it after
// rejecting such a record, because a stray quote has probably joined separate rows. The record's
// cells are invalid afterwards.
func (c *CSV) Rewind() {
	if c.rewind == 0 {
		return
	}
	// The buffer still holds the record, because only fill moves data.
	at := len(c.buf.all) - cap(c.buf.data) - c.rewind
	given := c.buf.all[at : at+c.rewind]
	c.line -= bytes.Count(given, []byte("\n"))
	if n := len(given); given[n-1] != '\n' {
		c.line-- // the last line of the file
	}
	c.buf.data = c.buf.all[at : at+c.rewind+len(c.buf.data)]
	c.buf.offset -= int64(c.rewind)
	c.rewind = 0
}
