package rows

import (
	"bytes"
	"strings"
)

// Backslash is the meaning of a backslash in a CSV or TSV file.
type Backslash uint8

// The meanings of a backslash.
const (
	BackslashText   Backslash = iota + 1 // an ordinary character, as in RFC 4180
	BackslashEscape                      // as MySQL and PostgreSQL's text format write it
	backslashUnclear
)

// separators are the characters that may separate cells.
const separators = ",;\t|"

// backslashStats collects the evidence for the meaning of backslashes in a file.
type backslashStats struct {
	null    bool // a cell is \N
	quote   bool // \" occurs where RFC 4180 allows no quote
	escape  bool // the file has a valid escape sequence
	foreign bool // the file has a backslash that no database would write
}

func (s *backslashStats) add(lines []byte) {
	edge := func(i int) bool {
		return i < 0 || i >= len(lines) || strings.IndexByte(separators+"\r\n", lines[i]) >= 0
	}
	for at := 0; !s.foreign; at += 2 {
		i := bytes.IndexByte(lines[at:], '\\')
		if at += i; i < 0 || at+1 == len(lines) {
			return
		}
		switch c := lines[at+1]; {
		case c == 'N' && edge(at-1) && edge(at+2):
			s.null = true
		case c == '"' && !edge(at+2) && lines[at+2] != '"':
			s.quote, s.escape = true, true
		case edge(at+1) || strings.IndexByte(`\"0bfnrtv`, c) >= 0:
			s.escape = true
		default:
			s.foreign = true
		}
	}
}

func (s *backslashStats) meaning(comma byte) Backslash {
	switch {
	case s.foreign || !s.escape:
		return BackslashText
	case s.quote, s.null && comma == '\t':
		return BackslashEscape
	case s.null, comma == '\t':
		return backslashUnclear
	}
	return BackslashText
}

// scanEscaped reads a cell in which a backslash escapes the next byte.
func (c *CSV) scanEscaped(pos int) (next, lines int, end bool, outcome scan) {
	data, from := c.buf.data, len(c.text)
	inQuotes := !c.noQuotes && pos < len(data) && data[pos] == '"'
	if inQuotes {
		pos++
	}
	for closed := false; ; pos++ {
		n, end, outcome := c.lineEnd(pos)
		switch {
		case outcome != scanDone, pos+1 == len(data) && !c.atEOF():
			return pos, lines, false, scanMore
		case inQuotes && pos == len(data):
			return pos, lines, false, scanUnclosed
		case !inQuotes && end:
			c.spans = append(c.spans, span{from, len(c.text), true})
			return pos + n, lines + 1, true, scanDone
		case !inQuotes && data[pos] == c.comma:
			c.spans = append(c.spans, span{from, len(c.text), true})
			return pos + 1, lines, false, scanDone
		case closed && data[pos] == '"': // a doubled quote
			c.text, inQuotes, closed = append(c.text, '"'), true, false
		case closed:
			return pos, lines, false, scanQuote
		case inQuotes && data[pos] == '"':
			inQuotes, closed = false, true
		case data[pos] == '\\' && pos+1 < len(data) && data[pos+1] != 'N':
			pos++
			c.text = append(c.text, unescape(data[pos]))
		default:
			c.text = append(c.text, data[pos])
		}
		if data[pos] == '\n' {
			lines++
		}
	}
}

func unescape(c byte) byte {
	if i := strings.IndexByte("0bfnrtv", c); i >= 0 {
		return "\x00\b\f\n\r\t\v"[i]
	}
	return c
}
