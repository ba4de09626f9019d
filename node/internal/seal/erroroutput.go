package seal

import (
	"bytes"
	"io"
	"strings"
	"unicode"

	"cloakroom/securemem"
)

const (
	errorOutputBytes = 2048 // of the end of a command's standard error
	shownErrorBytes  = 400
	hidden           = "[hidden]"
)

// outputError adds what a share command has printed on standard error. Anybody can ask a sealed node for its status, so
// only the log and check-config get that.
type outputError struct {
	error
	output string
}

func (e outputError) Error() string { return e.error.Error() + ", and printed: " + e.output }

// readErrorOutput reads r to its end, through guarded memory because it may hold the share. It returns the redacted last lines.
func readErrorOutput(buffer *securemem.Secret, r io.Reader, args []string) (text string) {
	buffer.Use(func(buf []byte) {
		n, cut := 0, false
		for err := error(nil); err == nil; {
			if n == len(buf) {
				n, cut = copy(buf, buf[n/2:]), true
			}
			var got int
			got, err = r.Read(buf[n:])
			n += got
		}
		output := buf[:n]
		if cut { // the rest of a share may be too short to be recognised
			output = bytes.TrimLeftFunc(output, inSecret)
		}
		text = redact(output)
	})
	for _, arg := range strings.FieldsFunc(strings.Join(args, "="), func(r rune) bool { return r == '=' }) {
		if len(arg) > 3 && arg[0] != '-' { // it may be a PIN
			text = strings.ReplaceAll(text, arg, hidden)
		}
	}
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
	if len(text) > shownErrorBytes {
		text = "…" + text[len(text)-shownErrorBytes:]
	}
	return strings.ToValidUTF8(text, "")
}

// redact leaves out the lines of a shell's trace, and hides each word that could be a share, also in base64 or hex.
func redact(output []byte) string {
	var text strings.Builder
	for line := range bytes.Lines(output) {
		if line[0] == '+' {
			continue
		}
		for len(line) > 0 {
			word := line[:max(len(line)-len(bytes.TrimLeftFunc(line, inSecret)), 1)]
			if len(word) >= 32 || len(word) >= 20 && bytes.ContainsAny(word, "0123456789") {
				text.WriteString(hidden)
			} else {
				text.Write(word)
			}
			line = line[len(word):]
		}
	}
	return text.String()
}

func inSecret(r rune) bool {
	return r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r) || r == '-' || r == '_')
}
