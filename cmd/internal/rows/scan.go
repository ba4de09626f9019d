package rows

import (
	"bytes"
	"io"
)

// scan splits the record at the start of the buffer into spans. It returns the record's length and
// number of lines. After a fault, len(spans) is the position of the faulty cell.
func (c *CSV) scan() (n, lines int, outcome scan) {
	c.spans, c.text = c.spans[:0], c.text[:0]
	for at := 0; ; {
		var end bool
		var more int
		switch first := c.skipSpaces(at); {
		case c.escapes:
			at, more, end, outcome = c.scanEscaped(at)
		case first < len(c.buf.data) && c.buf.data[first] == '"':
			at, more, end, outcome = c.scanQuoted(first + 1)
		default:
			at, more, end, outcome = c.scanPlain(at)
		}
		lines += more
		if outcome != scanDone || end {
			return at, lines, outcome
		}
	}
}

// skipSpaces returns the position after the spaces that may surround a quoted cell.
func (c *CSV) skipSpaces(pos int) int {
	for c.lenient && c.comma != ' ' && pos < len(c.buf.data) && c.buf.data[pos] == ' ' {
		pos++
	}
	return pos
}

// atEOF reports whether the buffer reaches the end of the file.
func (c *CSV) atEOF() bool { return c.buf.err == io.EOF }

// lineEnd returns the length of the line end at the position, 0 if there is
// none. The end of the file is a line end of length 0, with or without a CR.
func (c *CSV) lineEnd(pos int) (n int, end bool, outcome scan) {
	rest := c.buf.data[pos:]
	switch {
	case len(rest) == 0:
		if c.atEOF() {
			return 0, true, scanDone
		}
		return 0, false, scanMore
	case rest[0] == '\n':
		return 1, true, scanDone
	case rest[0] != '\r':
		return 0, false, scanDone
	case len(rest) == 1:
		if c.atEOF() {
			return 1, true, scanDone
		}
		return 0, false, scanMore
	case rest[1] == '\n':
		return 2, true, scanDone
	}
	return 0, false, scanDone
}

// scanPlain reads an unquoted cell that starts at pos. It returns the position after the cell and its
// separator, and whether the record ends there.
func (c *CSV) scanPlain(pos int) (next, lines int, end bool, outcome scan) {
	from := pos
	for ; ; pos++ {
		n, end, outcome := c.lineEnd(pos)
		switch {
		case outcome != scanDone:
			return pos, 0, false, outcome
		case end:
			c.spans = append(c.spans, span{from: from, to: pos})
			return pos + n, 1, true, scanDone
		case c.buf.data[pos] == c.comma:
			c.spans = append(c.spans, span{from: from, to: pos})
			return pos + 1, 0, false, scanDone
		case c.buf.data[pos] == '"' && !(c.lenient && (c.comma == '\t' || c.buf.data[from] == '=')): // ="017" keeps its zero in Excel
			return pos, 0, false, scanBare
		}
	}
}

// scanQuoted reads a quoted cell. pos is the position after the opening quote.
func (c *CSV) scanQuoted(pos int) (next, lines int, end bool, outcome scan) {
	from := len(c.text)
	for {
		i := bytes.IndexByte(c.buf.data[pos:], '"')
		if i < 0 {
			if c.atEOF() {
				return pos, lines, false, scanUnclosed
			}
			return pos, lines, false, scanMore
		}
		lines += c.appendUnquoted(c.buf.data[pos : pos+i])
		pos += i + 1
		if pos < len(c.buf.data) && c.buf.data[pos] == '"' {
			c.text = append(c.text, '"')
			pos++
			continue
		}
		pos = c.skipSpaces(pos)
		n, end, outcome := c.lineEnd(pos)
		switch {
		case outcome != scanDone:
			return pos, lines, false, outcome
		case end:
			lines, pos = lines+1, pos+n
		case c.buf.data[pos] == c.comma:
			pos++
		default:
			return pos, lines, false, scanQuote
		}
		c.spans = append(c.spans, span{from, len(c.text), true})
		return pos, lines, end, scanDone
	}
}

// appendUnquoted appends a piece of a quoted cell to text, with CRLF as LF,
// and returns the number of line ends in it.
func (c *CSV) appendUnquoted(piece []byte) (lines int) {
	for {
		i := bytes.IndexByte(piece, '\n')
		if i < 0 {
			c.text = append(c.text, piece...)
			return lines
		}
		line := piece[:i]
		if i > 0 && line[i-1] == '\r' {
			line = line[:i-1]
		}
		c.text = append(append(c.text, line...), '\n')
		piece = piece[i+1:]
		lines++
	}
}
