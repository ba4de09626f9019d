// Package unicode15 tells which characters Unicode 15.0 has, the version of Go 1.26.
//
// The tables of package unicode and of x/text follow the compiler. Code that stores, compares or validates values
// must treat newer characters as unassigned, or nodes from different compilers would disagree.
package unicode15

import (
	"sync"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// Has reports whether Unicode 15.0 assigns the code point r. It is safe for concurrent use.
func Has(r rune) bool {
	const firstUnassigned = 0x378
	return r < firstUnassigned || assigned()[r/8]&(1<<(r%8)) != 0
}

// assigned has one bit for each code point, because a search in the table would slow sorting down.
var assigned = sync.OnceValue(func() []byte {
	bits := make([]byte, unicode.MaxRune/8+1)
	rangetable.Visit(rangetable.Assigned("15.0.0"), func(r rune) { bits[r/8] |= 1 << (r % 8) })
	return bits
})
