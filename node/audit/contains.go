package audit

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"strings"
)

// HasEntriesOf reports whether the file with that handle has every entry of the file at path, unchanged and in the same
// order. It reports false if it cannot read one of them.
func (s FileSet) HasEntriesOf(ctx context.Context, handle, path string) bool {
	id, name, _ := strings.Cut(handle, ":")
	whole, err := s.reopen(ctx, name, id)
	if err != nil {
		return false
	}
	defer whole.Close()
	part, err := os.Open(path)
	if err != nil {
		return false
	}
	defer part.Close()
	had, err := scanLines(whole)
	if err != nil {
		return false
	}
	wanted, err := scanLines(part)
	if err != nil {
		return false
	}
	for wanted.Scan() {
		_, _, isEntry := splitLine(wanted.Bytes())
		if isEntry && !skipTo(had, wanted.Bytes()) {
			return false
		}
	}
	return wanted.Err() == nil
}

// scanLines returns the lines of a file that may be compressed.
func scanLines(file io.Reader) (*bufio.Scanner, error) {
	text, _, err := Decompress(file)
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)
	return lines, nil
}

// skipTo advances lines to the next one that equals line, and reports whether there is one.
func skipTo(lines *bufio.Scanner, line []byte) bool {
	for lines.Scan() {
		if bytes.Equal(lines.Bytes(), line) {
			return true
		}
	}
	return false
}
