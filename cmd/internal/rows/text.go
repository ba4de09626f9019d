package rows

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"cloakroom/internal/charset"
)

// ErrEncoding means that a file is not in the encoding in which it is read.
var ErrEncoding = errors.New("is not UTF-8")

// readSize is how many bytes are read from a file at once.
const readSize = 64 << 10

// textReader reads a file as UTF-8, and fails at the first byte that is not.
type textReader struct {
	file  *File
	src   io.Reader
	begun bool
	lines int // line ends so far
	err   error
}

func (f *File) text(raw io.Reader) io.Reader {
	decoded := charset.NewReader(f.unpacked(bufio.NewReaderSize(raw, readSize)), f.cfg.Encoding)
	return &textReader{file: f, src: transform.NewReader(decoded, encoding.UTF8Validator)}
}

func (t *textReader) Read(p []byte) (n int, err error) {
	if t.err != nil {
		return 0, t.err
	}
	n, err = t.src.Read(p)
	t.lines += bytes.Count(p[:n], []byte("\n"))
	switch {
	case !t.begun && bytes.IndexByte(p[:min(n, 2)], 0) >= 0: // the zeros of UTF-16 are valid UTF-8
		n = 0
		err = t.file.encodingError(1)
	case errors.Is(err, encoding.ErrInvalidUTF8):
		err = t.file.encodingError(t.lines + 1)
	case unlessEnd(err) != nil:
		err = fmt.Errorf("the file cannot be read to its end: %w", err)
	}
	t.begun = true
	t.err = err
	return n, err
}

// encodingError refuses the file for a line that is not UTF-8. It advises only what can work for this file and command.
func (f *File) encodingError(line int) error {
	top := string(head(f.unpacked(f.in.preview()), 4))
	switch zero := strings.IndexByte(top, 0); {
	case strings.HasPrefix(top, charset.Mark):
		return fmt.Errorf("line %d %w, although the file's byte order mark says so: correct that line", line, ErrEncoding)
	case top == "\xff\xfe\x00\x00", top == "\x00\x00\xfe\xff":
		return fmt.Errorf("line %d %w, but UTF-32. Convert the file:\n  %s", line, ErrEncoding, f.iconv("utf-32"))
	case zero >= 0:
		name := []string{"utf-16be", "utf-16le"}[zero%2]
		return fmt.Errorf("line %d %w. If the file is UTF-16 without a byte order mark:\n  %s", line, ErrEncoding, f.remedy(name))
	}
	var choices strings.Builder
	for _, e := range commonEncodings {
		fmt.Fprintf(&choices, "\n  %s  # %s", f.remedy(e.name), e.languages)
	}
	return fmt.Errorf("line %d %w. Correct that line, or choose the file's encoding by its language. "+
		"A wrong one garbles names without an error:%s", line, ErrEncoding, choices.String())
}

// commonEncodings are those in which Windows saves text.
var commonEncodings = []struct{ name, languages string }{
	{"windows-1250", "Croatian, Czech, Hungarian, Polish, Romanian, Slovak, Slovene"},
	{"windows-1251", "Bulgarian, Russian, Serbian in Cyrillic, Ukrainian"},
	{"windows-1252", "Dutch, English, French, German, Italian, Nordic languages, Portuguese, Spanish"},
	{"windows-1253", "Greek"},
	{"windows-1254", "Turkish"},
	{"windows-1255", "Hebrew"},
	{"windows-1256", "Arabic, Persian"},
	{"windows-1257", "Estonian, Latvian, Lithuanian"},
	{"shift_jis", "Japanese"},
	{"euc-kr", "Korean"},
	{"gbk", "simplified Chinese"},
	{"big5", "traditional Chinese"},
}

// remedy says how the command can read the file in an encoding.
func (f *File) remedy(encoding string) string {
	if f.isList {
		return f.iconv(encoding)
	}
	return "add --encoding " + encoding
}

// iconv returns a command that converts the file to UTF-8.
func (f *File) iconv(from string) string {
	source := "FILE"
	if f.in.name != "" {
		source = "'" + strings.ReplaceAll(f.in.name, "'", `'\''`) + "'"
	}
	if f.zip {
		return fmt.Sprintf("gunzip < %s | iconv -f %s -t utf-8 > utf8.txt", source, from)
	}
	return fmt.Sprintf("iconv -f %s -t utf-8 < %s > utf8.txt", from, source)
}

// lineReader reads lines of a limited length.
type lineReader struct {
	scanner *bufio.Scanner
	line    int   // of the last line, from 1
	offset  int64 // after the last line
}

func newLineReader(src io.Reader, limit int) *lineReader {
	scanner := bufio.NewScanner(src)
	scanner.Buffer(make([]byte, readSize), limit+1)
	scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n := bytes.IndexByte(data, '\n') + 1
		if n == 0 && atEOF {
			n = len(data)
		}
		if n == 0 {
			return 0, nil, nil
		}
		return n, data[:n], nil
	})
	return &lineReader{scanner: scanner}
}

// next returns the next line with its line end. It is valid until the next call.
func (r *lineReader) next() ([]byte, error) {
	found := r.scanner.Scan()
	text := r.scanner.Bytes()
	err := r.scanner.Err()
	switch {
	case errors.Is(err, bufio.ErrTooLong):
		return nil, tooLong(r.line+1, "the record")
	case found && (err == nil || text[len(text)-1] == '\n'): // a read error may have cut the line off
		r.line++
		r.offset += int64(len(text))
		return text, nil
	case err != nil:
		return nil, err
	}
	return nil, io.EOF
}

// nextFilled returns the next line that has more than spaces, without those around it.
func (r *lineReader) nextFilled() (text []byte, line int, err error) {
	for len(text) == 0 && err == nil {
		text, err = r.next()
		text = trim(text)
	}
	return text, r.line, err
}

func tooLong(line int, what string) error {
	return fmt.Errorf("line %d: %s has more than %d MiB: shorten or remove it", line, what, MaxRecord>>20)
}

// examineLines reads a text of lines once, so that a bad one is refused before any row is stored.
func (f *File) examineLines() error {
	lines := newLineReader(f.text(f.in.preview()), MaxRecord)
	empty := true
	for {
		text, err := lines.next()
		if err == io.EOF && empty {
			return ErrEmpty
		}
		if err != nil {
			f.lines = lines.line
			return unlessEnd(err)
		}
		f.slashes.add(text)
		empty = empty && len(bytes.TrimSpace(text)) == 0
	}
}
