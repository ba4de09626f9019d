package rows

import (
	"bytes"
	"strings"
)

// dialect rewrites the lines of common exports to RFC 4180, which is all that encoding/csv reads.
// It passes a misplaced quote on, for encoding/csv to report.
type dialect struct {
	comma    byte
	escapes  bool // a backslash escapes the next byte
	noQuotes bool // with escapes: a quote is an ordinary character

	inQuotes bool // the file has opened a quote
	inCell   bool // with escapes: the output has opened a quote
	out      []byte
}

// rewrite returns the next line in the form of RFC 4180. It is valid until the next call.
func (d *dialect) rewrite(line []byte) []byte {
	hasQuote := bytes.IndexByte(line, '"') >= 0
	switch {
	case d.escapes && (hasQuote || d.inCell || bytes.IndexByte(line, '\\') >= 0):
		d.out = d.appendUnescaped(d.out[:0], line)
	case hasQuote:
		d.out = d.appendStrict(d.out[:0], line)
	default:
		return line
	}
	return d.out
}

// appendStrict drops the spaces around a quoted cell. It puts quotes around a plain cell that may contain some:
// any in TSV, and ="017", which keeps its zero in Excel.
func (d *dialect) appendStrict(out, line []byte) []byte {
	for {
		if rest := d.skipSpaces(line); !d.inQuotes && len(rest) > 0 && rest[0] == '"' {
			d.inQuotes = true
			out = append(out, '"')
			line = rest[1:]
		}
		if d.inQuotes {
			end := closingQuote(line)
			if end < 0 {
				return append(out, line...)
			}
			d.inQuotes = false
			out = append(out, line[:end+1]...)
			line = d.skipSpaces(line[end+1:])
			if len(line) > 0 && line[0] == '"' { // without its space, it would double the closing quote
				return append(append(out, ' '), line...)
			}
		} else {
			cell, _, _ := bytes.Cut(trimEnd(line), []byte{d.comma})
			switch {
			case bytes.IndexByte(cell, '"') < 0:
				out = append(out, cell...)
			case d.comma == '\t', cell[0] == '=':
				out = AppendCell(out, cell)
			default:
				return append(out, line...)
			}
			line = line[len(cell):]
		}
		if len(line) == 0 || line[0] != d.comma {
			return append(out, line...)
		}
		out = append(out, d.comma)
		line = line[1:]
	}
}

func (d *dialect) skipSpaces(text []byte) []byte {
	for d.comma != ' ' && len(text) > 0 && text[0] == ' ' {
		text = text[1:]
	}
	return text
}

// closingQuote returns the position of the first quote that is not doubled, or -1.
func closingQuote(text []byte) int {
	for at := 0; ; at += 2 {
		i := bytes.IndexByte(text[at:], '"')
		if i < 0 {
			return -1
		}
		at += i
		if at+1 == len(text) || text[at+1] != '"' {
			return at
		}
	}
}

// appendUnescaped replaces the escapes of MySQL and PostgreSQL, except for \N, and puts quotes around every cell.
func (d *dialect) appendUnescaped(out, line []byte) []byte {
	if !bytes.HasSuffix(line, []byte("\n")) {
		line = append(bytes.Clone(line), '\n')
	}
	end := len(trimEnd(line))
	for i := 0; i < len(line); i++ {
		c := line[i]
		if !d.inCell {
			out = append(out, '"')
			d.inCell = true
			d.inQuotes = c == '"' && !d.noQuotes
			if d.inQuotes {
				continue
			}
		}
		switch {
		case c == '\\' && line[i+1] != 'N':
			i++
			c = unescape(line[i])
		case !d.inQuotes && i >= end:
			d.inCell = false
			return append(out, '"', '\n')
		case !d.inQuotes && c == d.comma:
			d.inCell = false
			out = append(out, '"', c)
			continue
		case !d.inQuotes, c != '"':
		case line[i+1] == '"':
			i++
		case i+1 >= end, line[i+1] == d.comma:
			d.inQuotes = false
			continue
		default: // text follows the closing quote
			d.inCell = false
			return append(out, line[i:]...)
		}
		if c == '"' {
			out = append(out, c)
		}
		out = append(out, c)
	}
	return out
}

func unescape(c byte) byte {
	if i := strings.IndexByte("0bfnrtv", c); i >= 0 {
		return "\x00\b\f\n\r\t\v"[i]
	}
	return c
}
