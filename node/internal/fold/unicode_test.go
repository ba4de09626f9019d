package fold

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"cloakroom/internal/unicode15"
)

// hasNewCharacters reports whether x/text may know more about text than Unicode 15.0 does.
func hasNewCharacters(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return !unicode15.Has(r) })
}

// Release 0.4.0 gave this digest with Go 1.26. If another Go changes it, fix the code and keep the digest.
func TestFormsDoNotDependOnTheGoVersion(t *testing.T) {
	digest := sha256.New()
	text, line := make([]byte, 0, 32), make([]byte, 0, 1024)
	for r := range unicode.MaxRune + 1 {
		if testing.Short() && r >= 0x40000 && r>>12 != 0xE0 { // no version of Unicode has characters there
			continue
		}
		// The marks around r have the highest and the lowest combining class.
		text = append(utf8.AppendRune(append(text[:0], "\u0345"...), r), "\u0334@"...)
		at := len(text)
		text = utf8.AppendRune(text, r)
		meaningful, long := Measure(text[at:])
		line = strconv.AppendBool(strconv.AppendBool(line[:0], meaningful), long)
		digest.Write(Words(Mailbox(Canonical(Exact(line, text), text), text), text))
	}
	want := map[bool]string{true: "8d71e1a9221dc090", false: "48ff8c260ff560b6"}[testing.Short()]
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != want {
		t.Errorf("the digest is %s", got)
	}
}
