package rows

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
)

// maxJSONDepth is how deeply jsontext lets values nest.
const maxJSONDepth = 10_000

var errLongValue = errors.New("the value is too long")

// jsonStream reads JSON with jsontext. It adds what that lacks: lines, and a limit on the size of a value.
type jsonStream struct {
	decoder *jsontext.Decoder
	src     *bufio.Reader
	pending []byte // what the decoder has read and not yet returned
	offset  int64  // of pending
	line    int    // of pending, from 1
	column  int    // how many bytes of that line precede pending
	readErr error
}

func newJSONStream(src io.Reader) *jsonStream {
	s := &jsonStream{src: bufio.NewReader(src), line: 1}
	// These two faults reject only their record, when that is validated.
	s.decoder = jsontext.NewDecoder(s, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return s
}

// Read serves the decoder.
func (s *jsonStream) Read(p []byte) (int, error) {
	if len(s.pending) > 2*MaxRecord { // room for the spaces before a record
		return 0, errLongValue
	}
	n, err := s.src.Read(p)
	s.readErr = err
	s.pending = append(s.pending, p[:n]...)
	return n, err
}

// advance counts the lines up to an offset.
func (s *jsonStream) advance(offset int64) {
	n := min(max(int(offset-s.offset), 0), len(s.pending))
	s.line += bytes.Count(s.pending[:n], []byte("\n"))
	s.column += n
	if end := bytes.LastIndexByte(s.pending[:n], '\n'); end >= 0 {
		s.column = n - end - 1
	}
	s.pending = s.pending[n:]
	s.offset += int64(n)
}

// token reads a bracket, a name or a value without brackets.
func (s *jsonStream) token() (jsontext.Token, error) {
	token, err := s.decoder.ReadToken()
	if err != nil {
		return token, s.explain(err, "a string")
	}
	s.advance(s.decoder.InputOffset())
	return token, nil
}

// value reads a whole value, and returns the line on which it begins. It is valid until the next read.
func (s *jsonStream) value() (text []byte, line int, err error) {
	text, err = s.decoder.ReadValue()
	if err != nil {
		err = s.explain(err, "the record")
		return nil, s.line, err
	}
	end := s.decoder.InputOffset()
	s.advance(end - int64(len(text)))
	line = s.line
	if len(text) > MaxRecord {
		return nil, line, tooLong(line, "the record")
	}
	s.advance(end)
	return text, line, nil
}

// skip reads a value of any size.
func (s *jsonStream) skip() error {
	depth := s.decoder.StackDepth()
	for {
		if _, err := s.token(); err != nil || s.decoder.StackDepth() <= depth {
			return err
		}
	}
}

// ahead returns the first bytes that follow the last token.
func (s *jsonStream) ahead(size int) []byte {
	more, _ := s.src.Peek(size) // a textReader repeats its error
	return slices.Concat(s.pending[:min(len(s.pending), size)], more[:min(len(more), max(size-len(s.pending), 0))])
}

// explain replaces an error of the decoder, which may quote the file. what names the thing that was being read.
func (s *jsonStream) explain(err error, what string) error {
	var syntax *jsontext.SyntacticError
	switch {
	case errors.Is(err, errLongValue):
		s.advance(s.offset + int64(len(s.pending)-len(bytes.TrimLeft(s.pending, ",: \t\r\n"))))
		return tooLong(s.line, what)
	case errors.Is(err, s.readErr): // jsontext wraps it in a syntax error
		return s.readErr
	case errors.As(err, &syntax):
		s.advance(syntax.ByteOffset)
		if syntax.Err.Error() == "exceeded max depth" { // jsontext does not export this error
			return fmt.Errorf("line %d: the JSON is nested more than %d levels deep: remove that value", s.line, maxJSONDepth)
		}
		return fmt.Errorf("line %d: the JSON is broken or cut off at byte %d of the line: correct it there, or export it again", s.line, s.column+1)
	}
	return err
}
