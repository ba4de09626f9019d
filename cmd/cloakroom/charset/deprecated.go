// Package charset keeps the names of an earlier release.
//
// Deprecated: the package is internal to the programs.
package charset

import (
	"io"

	"cloakroom/internal/charset"
)

// Deprecated: Mark is internal.
const Mark = charset.Mark

// Deprecated: these types are internal.
type (
	Encoding = charset.Encoding
	Guess    = charset.Guess
)

// Deprecated: Decode is internal.
func Decode(text []byte) []byte { return charset.Decode(text) }

// Deprecated: Named is internal.
func Named(name string) Encoding { return charset.Named(name) }

// Deprecated: NewReader is internal.
func NewReader(src io.Reader, given Encoding) io.Reader { return charset.NewReader(src, given) }
