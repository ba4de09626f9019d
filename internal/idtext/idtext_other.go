//go:build !amd64 || purego

package idtext

import "cloakroom"

// Parse reports whether text is a pseudonym, and if so stores it in id.
func Parse(id *cloakroom.Pseudonym, text *Text) bool { return parsePlain(id, text) }

// Format writes id in lower case.
func Format(text *Text, id *cloakroom.Pseudonym) { formatPlain(text, id) }
