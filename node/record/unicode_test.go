package record

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

// Release 0.4.0 gave this digest with Go 1.26. If another Go changes it, fix the code and keep the digest.
func TestAddressesAndMasksDoNotDependOnTheGoVersion(t *testing.T) {
	digest := sha256.New()
	for r := range unicode.MaxRune + 1 {
		text := []byte("a" + string(r) + "bcd")
		fmt.Fprint(digest, isAtomRune(r), isLabel(text), firstShown(text))
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != "d948ed7b62fe2bc8" {
		t.Errorf("the digest is %s", got)
	}
}
