package search

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"golang.org/x/text/language"
)

// Release 0.4.0 gave this digest with Go 1.26. If another Go changes it, fix the code and keep the digest.
func TestTheOrderDoesNotDependOnTheGoVersion(t *testing.T) {
	digest := sha256.New()
	c := NewCollator(language.Und, make([]byte, CollatorBytes))
	var keys []string
	for r := range rune(0x34000) { // the end of the ideographs
		keys = append(keys, fmt.Sprintf("%s\x00\x00%06x", c.key([]byte(string(r))), r))
		if r < 0x16000 { // и and the breve make й only if r is a combining mark
			fmt.Fprint(digest, c.Compare([]byte("и"+string(r)+"\u0306"), []byte("й"), 1))
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		fmt.Fprint(digest, key[len(key)-6:])
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)[:8]); got != "b2570fcdcb1cfa0b" {
		t.Errorf("the digest is %s", got)
	}
}
