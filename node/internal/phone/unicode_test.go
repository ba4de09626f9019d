package phone

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

// Release 0.4.0 gave this digest with Go 1.26. If another Go changes it, fix the code and keep the digest.
func TestDigitsDoNotDependOnTheGoVersion(t *testing.T) {
	digest := sha256.New()
	buffer := make([]byte, 0, maxText)
	for r := range unicode.MaxRune + 1 {
		if groups := appendGroups(buffer, []byte("1"+string(r)+"2")); groups != nil {
			fmt.Fprintf(digest, "%U %s", r, groups)
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != "3a9681bce9749a1d" {
		t.Errorf("the digest is %s", got)
	}
}
