// Package jsonscan reads JSON in place, so that the text can stay in guarded memory.
//
// [Check] validates a whole text. To decode one, call [Scanner.Reset], walk the value with
// [Scanner.Object], [Scanner.Array] and [Scanner.Text], and finish with [Scanner.End].
//
// The scanner is as strict as RFC 7493 (I-JSON): valid UTF-8, paired surrogates, no duplicate
// member, nothing after the text. It keeps positions, never bytes, and no error quotes the input.
// Other libraries copy member names to the heap to find duplicates, and a name can be personal data.
//
// The fuzz tests of node/internal/api and node/record compare it with jsontext.
package jsonscan

import (
	"bytes"
	"strconv"

	"cloakroom"
)

// Names are compared pairwise, so their number needs a limit.
const (
	// MaxDepth is the deepest nesting of a value. The outermost value has depth 1.
	MaxDepth = 32
	// MaxMembers bounds the members of one object for a [Scanner].
	MaxMembers = 128
	// MaxOpenNames replaces MaxMembers for [Check]. It bounds the members of an
	// object together with the earlier members of the objects around it.
	MaxOpenNames = 256
)

// Scanner reads one request body of less than 4 GiB. Its own errors match
// [cloakroom.ErrMalformed]. It is not safe for concurrent use.
type Scanner struct {
	// Spare returns n bytes of guarded memory to unescape strings into. One call
	// serves all strings of a body.
	Spare func(n int) ([]byte, error)

	b     []byte
	i     int
	plain []byte // unused part of the memory from Spare
	names []span // member names of the objects around the current value
	fixed bool   // the capacity of names is the limit, not MaxMembers
	why   Result // set by a failure other than a syntax error
}

// span locates a string: b[from:to] is its content without the quotes.
type span struct {
	from, to uint32
	escaped  bool
}

// Reset begins to read b, which the scanner never changes.
func (s *Scanner) Reset(b []byte) {
	s.b, s.i, s.plain, s.names, s.why = b, 0, nil, s.names[:0], Valid
}

// Rest returns the bytes that have not been read.
func (s *Scanner) Rest() []byte { return s.b[s.i:] }

// Advance skips n bytes that the caller has checked itself.
func (s *Scanner) Advance(n int) { s.i += n }

// Since returns the bytes that were read since [Scanner.Rest] returned rest.
func (s *Scanner) Since(rest []byte) []byte { return s.b[len(s.b)-len(rest) : s.i] }

// Fail returns an error that names the current position.
func (s *Scanner) Fail(what string) error {
	return cloakroom.Because(cloakroom.ErrMalformed, what+" at byte "+strconv.Itoa(s.i)+" of the body")
}

// Next skips white space and returns the next byte, or 0 at the end.
func (s *Scanner) Next() byte {
	for s.i < len(s.b) {
		switch c := s.b[s.i]; c {
		case ' ', '\t', '\n', '\r':
			s.i++
		default:
			return c
		}
	}
	return 0
}

// take consumes c or fails.
func (s *Scanner) take(c byte, want string) error {
	if s.Next() != c || s.i >= len(s.b) {
		return s.Fail("want " + want)
	}
	s.i++
	return nil
}

// End checks that nothing follows.
func (s *Scanner) End() error {
	s.Next()
	if s.i < len(s.b) {
		return s.Fail("data after the JSON text")
	}
	return nil
}

// Object reads an object and calls member with each unescaped name. member must consume the
// value. A duplicate name is an error. what describes the expected object in an error.
func (s *Scanner) Object(what string, member func(name []byte) error) error {
	if err := s.take('{', what); err != nil {
		return err
	}
	if s.Next() == '}' {
		s.i++
		return nil
	}
	base := len(s.names)
	defer func() { s.names = s.names[:base] }()
	for {
		name, err := s.name(base)
		if err != nil {
			return err
		}
		text, err := s.unescaped(name)
		if err != nil {
			return err
		}
		if err := member(text); err != nil {
			return err
		}
		more, err := s.more('}')
		if err != nil || !more {
			return err
		}
	}
}

// Array reads an array and calls element at each value.
func (s *Scanner) Array(what string, element func(i int) error) error {
	if err := s.take('[', what); err != nil {
		return err
	}
	if s.Next() == ']' {
		s.i++
		return nil
	}
	for i := 0; ; i++ {
		if err := element(i); err != nil {
			return err
		}
		more, err := s.more(']')
		if err != nil || !more {
			return err
		}
	}
}

// more consumes a comma and returns true, or consumes the closing byte and returns false.
func (s *Scanner) more(closing byte) (bool, error) {
	switch s.Next() {
	case ',':
		s.i++
		return true, nil
	case closing:
		s.i++
		return false, nil
	}
	return false, s.Fail("want a comma or the end of the list")
}

// name reads a member name and its colon. It refuses a name that s.names[base:] already holds.
func (s *Scanner) name(base int) (span, error) {
	if s.Next() != '"' {
		return span{}, s.Fail("want a member name")
	}
	name, err := s.quoted()
	if err != nil {
		return span{}, err
	}
	for _, other := range s.names[base:] {
		if s.same(name, other) {
			s.why = Repeated
			return span{}, s.Fail("duplicate member before the colon")
		}
	}
	if s.fixed && len(s.names) == cap(s.names) || !s.fixed && len(s.names)-base >= MaxMembers {
		s.why = TooMany
		return span{}, s.Fail("too many members")
	}
	s.push(name)
	return name, s.take(':', "a colon")
}

// push adds a name. With append, the compiler would move the names of [Check]
// from the stack to the heap.
func (s *Scanner) push(name span) {
	n := len(s.names)
	if n == cap(s.names) {
		grown := make([]span, n, max(2*n, 8))
		copy(grown, s.names)
		s.names = grown
	}
	s.names = s.names[:n+1]
	s.names[n] = name
}

// Value checks any value and skips it.
func (s *Scanner) Value() error { return s.value(1) }

func (s *Scanner) value(depth int) error {
	if depth > MaxDepth {
		s.why = TooDeep
		return s.Fail("nested too deep")
	}
	switch c := s.Next(); {
	case c == '"':
		_, err := s.quoted()
		return err
	case c == '{':
		return s.members(depth)
	case c == '[':
		return s.Array("an array", func(int) error { return s.value(depth + 1) })
	case c == '-' || c >= '0' && c <= '9':
		return s.number()
	case c == 't':
		return s.Literal("true")
	case c == 'f':
		return s.Literal("false")
	case c == 'n':
		return s.Literal("null")
	}
	return s.Fail("want a value")
}

// members checks an object and skips it.
func (s *Scanner) members(depth int) error {
	s.i++
	if s.Next() == '}' {
		s.i++
		return nil
	}
	base := len(s.names)
	defer func() { s.names = s.names[:base] }()
	for {
		if _, err := s.name(base); err != nil {
			return err
		}
		if err := s.value(depth + 1); err != nil {
			return err
		}
		more, err := s.more('}')
		if err != nil || !more {
			return err
		}
	}
}

// Literal consumes word, or fails.
func (s *Scanner) Literal(word string) error {
	if !bytes.HasPrefix(s.b[s.i:], []byte(word)) {
		return s.Fail("want a value")
	}
	s.i += len(word)
	return nil
}

// number skips a number: -? (0 | [1-9][0-9]*) (. [0-9]+)? ([eE] [+-]? [0-9]+)?
func (s *Scanner) number() error {
	s.skip('-', '-')
	if !s.skip('0', '0') && s.digits() == 0 {
		return s.Fail("invalid number")
	}
	if s.skip('.', '.') && s.digits() == 0 {
		return s.Fail("invalid number")
	}
	if s.skip('e', 'E') {
		s.skip('+', '-')
		if s.digits() == 0 {
			return s.Fail("invalid number")
		}
	}
	return nil
}

// skip consumes the next byte if it is a or b.
func (s *Scanner) skip(a, b byte) bool {
	if s.i < len(s.b) && (s.b[s.i] == a || s.b[s.i] == b) {
		s.i++
		return true
	}
	return false
}

// digits consumes decimal digits and returns how many.
func (s *Scanner) digits() int {
	start := s.i
	for s.i < len(s.b) && s.b[s.i] >= '0' && s.b[s.i] <= '9' {
		s.i++
	}
	return s.i - start
}
