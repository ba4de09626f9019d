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
