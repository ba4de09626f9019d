package cli

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/term"
)

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	if t, guarded := stream.(*terminalWriter); guarded {
		stream = t.terminal
	}
	f, ok := stream.(interface{ Fd() uintptr })
	return ok && term.IsTerminal(int(f.Fd()))
}

// isControl reports whether r can control a terminal or reorder the text on it.
func isControl(r rune) bool {
	if r < unicode.MaxLatin1 {
		return unicode.IsControl(r)
	}
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Printable replaces unprintable characters with spaces, so that untrusted text is safe for a
// terminal and a log. It keeps newlines.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}

// EscapeInvisible writes format and control characters as JSON does, as in \u202e, so that an approver sees all of a
// text, in its order. It keeps tabs and newlines.
func EscapeInvisible(text string) string {
	var safe strings.Builder
	for _, r := range text {
		visible := !isControl(r) && !unicode.Is(unicode.Cf, r)
		if visible || r == '\t' || r == '\n' {
			safe.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&safe, `\u%04x`, unit)
		}
	}
	return safe.String()
}

// terminalWriter escapes control characters, as in \u001b, except tabs and newlines. Inside a PrintJSON
// string the escape has the same value. It is not safe for concurrent use if a write may end in the
// middle of a character.
type terminalWriter struct {
	terminal io.Writer
	partial  []byte // the incomplete character at the end of the last write
}

// Escape wraps w in a terminalWriter. It is for JSON and messages, which can reach a terminal
// through a pipe or a file.
func Escape(w io.Writer) io.Writer { return &terminalWriter{terminal: Unescaped(w)} }

// EscapeIfTerminal is [Escape] if w is a terminal. Pipes and files get the exact bytes.
func EscapeIfTerminal(w io.Writer) io.Writer {
	if !IsTerminal(w) {
		return w
	}
	return Escape(w)
}

// Unescaped undoes Escape, for example for a progress bar that moves the cursor.
func Unescaped(w io.Writer) io.Writer {
	if t, ok := w.(*terminalWriter); ok {
		return t.terminal
	}
	return w
}

// Write writes p with its control characters escaped.
func (t *terminalWriter) Write(p []byte) (int, error) {
	if t.partial == nil && plainPrefix(p) == len(p) {
		return t.terminal.Write(p)
	}
	text, safe := p, make([]byte, 0, len(p))
	if t.partial != nil {
		text, t.partial = append(t.partial, p...), nil
	}
	for utf8.FullRune(text) {
		if n := plainPrefix(text); n > 0 {
			safe, text = append(safe, text[:n]...), text[n:]
			continue
		}
		r, size := utf8.DecodeRune(text)
		if text = text[size:]; isControl(r) {
			safe = fmt.Appendf(safe, `\u%04x`, r)
		} else {
			safe = utf8.AppendRune(safe, r)
		}
	}
	if len(text) > 0 {
		t.partial = append(t.partial, text...)
	}
	if _, err := t.terminal.Write(safe); err != nil {
		return 0, err
	}
	return len(p), nil
}

// plainPrefix returns the length of the printable ASCII, tabs and newlines at the start of text.
// Copying them in runs doubles the speed of a log.
func plainPrefix(text []byte) int {
	for i, b := range text {
		if (b < ' ' || b > '~') && b != '\n' && b != '\t' {
			return i
		}
	}
	return len(text)
}
