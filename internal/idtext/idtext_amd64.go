//go:build !purego

package idtext

import (
	"golang.org/x/sys/cpu"

	"cloakroom"
)

// Parse reports whether text is a pseudonym, and if so stores it in id.
func Parse(id *cloakroom.Pseudonym, text *Text) bool {
	dashes := text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-'
	if dashes && hasVectors() && unhex(id, text) && id[6]>>4 == 4 && id[8]>>6 == 2 {
		return true
	}
	return parsePlain(id, text) // it has capitals, or is no pseudonym
}

// Format writes id in lower case.
func Format(text *Text, id *cloakroom.Pseudonym) {
	if !hasVectors() {
		formatPlain(text, id)
		return
	}
	hex(text, id)
	text[8], text[13], text[18], text[23] = '-', '-', '-', '-'
}

func hasVectors() bool { return cpu.X86.HasSSSE3 && cpu.X86.HasSSE41 }

// unhex decodes the 32 characters between the dashes, and reports whether all are lower-case hex digits.
//
//go:noescape
func unhex(id *cloakroom.Pseudonym, text *Text) bool

// hex writes the 32 digits. The caller writes the dashes afterwards.
//
//go:noescape
func hex(text *Text, id *cloakroom.Pseudonym)
