package api

import (
	"bytes"
	"testing"
)

func TestShortValuesAreQuotedAsAnyOther(t *testing.T) {
	room := make([]byte, 0, 128)
	for n := range 8*nameWords + 2 {
		for at := range n {
			for c := range 256 {
				value := bytes.Repeat([]byte("abcdefg"), 7)[:n:n]
				value[at] = byte(c)
				want := append([]byte{'"'}, value[:at]...)
				if c < 0x20 || c == '"' || c == '\\' {
					want = appendEscaped(want, byte(c))
				} else {
					want = append(want, byte(c))
				}
				want = append(append(want, value[at+1:]...), '"')
				if !bytes.Equal(appendQuoted(room, value), want) || !bytes.Equal(appendEscaping(room, value), want) {
					t.Fatalf("byte %d at %d of %d is quoted wrongly", c, at, n)
				}
			}
		}
	}
}
