package record

import (
	"bytes"
	"unicode/utf8"
)

// checkText accepts valid UTF-8 without control characters: C0 (which includes NUL and line
// breaks), DEL and C1. Names do not need them, and they allow injection into logs and terminals.
func checkText(value []byte) Reason {
	for i := 0; i < len(value); {
		c := value[i]
		if c < utf8.RuneSelf {
			if c < 0x20 || c == 0x7f {
				return reasonControl
			}
			i++
			continue
		}
		r, n := utf8.DecodeRune(value[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			return reasonUTF8
		case r < 0xa0: // C1
			return reasonControl
		}
		i += n
	}
	return ""
}

// checkLines is checkText for each line. A line ends with LF, or with CR LF as browsers send it.
func checkLines(value []byte) Reason {
	for {
		line, rest, more := bytes.Cut(value, []byte{'\n'})
		if more {
			line = bytes.TrimSuffix(line, []byte{'\r'})
		}
		if why := checkText(line); why != "" || !more {
			return why
		}
		value = rest
	}
}
