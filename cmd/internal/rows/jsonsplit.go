package rows

import (
	"bytes"
	"fmt"
	"io"
	"iter"

	"github.com/go-json-experiment/json/jsontext"
)

// extent finds the end of a JSON value by its brackets and quotes alone. So a record that is invalid,
// too deep or too long does not prevent reading the later records.
type extent struct {
	depth             int
	inString, escaped bool
}

// scan returns how many bytes of text belong to the value, and whether it ends there.
func (e *extent) scan(text []byte) (n int, ended bool) {
	for i, c := range text {
		switch {
		case e.escaped:
			e.escaped = false
		case e.inString:
			e.escaped, e.inString = c == '\\', c != '"'
			if !e.inString && e.depth == 0 {
				return i + 1, true
			}
		case c == '"':
			e.inString = true
		case c == '{' || c == '[':
			e.depth++
		case e.depth == 0 && (c == '}' || c == ']' || isSeparator(c)):
			return i, true
		case c == '}' || c == ']':
			e.depth--
			if e.depth == 0 {
				return i + 1, true
			}
		}
	}
	return len(text), false
}

// isSeparator reports whether c is white space, a comma or a colon.
func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

// cutValue returns the next value inside a valid object or array, which is empty
// at the closing bracket.
func cutValue(text []byte) (value, rest []byte) {
	for isSeparator(text[0]) {
		text = text[1:]
	}
	if text[0] == '"' {
		if end := 1 + bytes.IndexByte(text[1:], '"'); text[end-1] != '\\' {
			return text[:end+1], text[end+1:]
		}
	}
	n, _ := new(extent).scan(text)
	return text[:n], text[n:]
}

// members yields the names and values of a valid object, or the positions and
// elements of a valid array.
func members(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for i, rest := 0, text[1:]; ; i++ {
			var name, value []byte
			if value, rest = cutValue(rest); len(value) == 0 {
				return
			}
			if text[0] == '[' {
				name = fmt.Append(nil, i)
			} else {
				name = unquote(nil, value)
				value, rest = cutValue(rest)
			}
			if !yield(name, value) {
				return
			}
		}
	}
}

// unquote returns the text of a JSON string. It appends to buf only if the string has escapes.
func unquote(buf, quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	text, _ := jsontext.AppendUnquote(buf, quoted)
	return text
}

// jsonSplitter splits a JSON file into records.
type jsonSplitter struct {
	buf  *buffer
	line int // of buf.data[0], from 1
	last int // line of the last record

	path   []string // folded names of the members that lead to the list
	depth  int      // how many objects are open
	inList bool
	found  bool // the list was found in the current document

	document document
	note     func(text string)
}

func (c *jsonSplitter) consume(n int) {
	c.line += bytes.Count(c.buf.data[:n], []byte("\n"))
	c.buf.consume(n)
}

// peek returns the first byte of the next value or closing bracket, or 0 at the end.
func (c *jsonSplitter) peek() byte {
	for len(c.buf.data) > 0 || c.buf.fill() {
		if b := c.buf.data[0]; !isSeparator(b) {
			return b
		}
		c.consume(1)
	}
	return 0
}

// value reads the next value. It returns nil for one that is longer than MaxRecord.
func (c *jsonSplitter) value() ([]byte, error) {
	c.peek()
	var e extent
	for at, long := 0, false; ; {
		n, ended := e.scan(c.buf.data[at:])
		if at += n; long || at > MaxRecord {
			c.consume(at)
			at, long = 0, true
		}
		switch {
		case ended && long:
			return nil, nil
		case ended && at > 0:
			text := c.buf.data[:at]
			c.consume(at)
			return text, nil
		case ended || !c.buf.fill():
			return nil, c.broken()
		}
	}
}

// name reads the name of a member.
func (c *jsonSplitter) name() (string, error) {
	text, err := c.value()
	if err != nil || len(text) < 2 || text[0] != '"' {
		return "", c.broken()
	}
	return string(unquote(nil, text)), nil
}

func (c *jsonSplitter) broken() error {
	if c.buf.err != nil && c.buf.err != io.EOF {
		return c.buf.err
	}
	return fmt.Errorf("line %d: the JSON is broken or cut off, so the rest of the file cannot be read", c.line)
}

// nextLine returns the next line that is not empty.
func (c *jsonSplitter) nextLine() (text []byte, line int, err error) {
	for len(text) == 0 {
		n, ok := c.buf.line()
		line = c.line
		c.line++
		switch {
		case !ok:
			c.buf.skipLine()
			return nil, line, &Fault{Line: line, Reason: reasonTooLong}
		case n == 0:
			return nil, line, c.buf.err
		}
		text = trim(trimEnd(c.buf.data[:n], false))
		c.buf.consume(n)
	}
	return text, line, nil
}

// nextValue returns the next element of the list, or the next object of a
// sequence. Records that share a line are numbered as if each had its own.
func (c *jsonSplitter) nextValue() (text []byte, line int, err error) {
	for err == nil {
		switch b := c.peek(); {
		case b == 0 && !c.inList && c.depth == 0:
			if c.buf.err == io.EOF {
				c.checkCount()
			}
			return nil, c.line, c.buf.err
		case b == ']' && c.inList, b == '[' && !c.inList && c.path == nil:
			c.inList = !c.inList
			c.consume(1)
		case c.inList || c.path == nil:
			c.document.records++
			c.last = max(c.line, c.last+1)
			if text, err = c.value(); err == nil && text == nil {
				err = &Fault{Line: c.last, Reason: reasonTooLong}
			}
			return text, c.last, err
		default:
			err = c.stepToList(b)
		}
	}
	return nil, c.line, err
}

// stepToList consumes one brace or member of the document that encloses the list.
func (c *jsonSplitter) stepToList(next byte) error {
	switch {
	case c.depth == 0 && next == '{':
		c.depth, c.found = 1, false
	case c.depth == 0, c.depth == 1 && next == '}' && !c.found:
		return fmt.Errorf("line %d: the document has no such list: check --list", c.line)
	case next == '}':
		c.depth--
	default:
		name, err := c.name()
		switch onPath := Fold(name) == c.path[c.depth-1]; {
		case err != nil:
			return err
		case onPath && c.depth == len(c.path) && c.peek() == '[':
			c.inList, c.found = true, true
		case onPath && c.depth < len(c.path) && c.peek() == '{':
			c.depth++
		default:
			return c.skipMember(name)
		}
	}
	c.consume(1)
	return nil
}
