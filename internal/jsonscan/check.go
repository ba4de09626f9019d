package jsonscan

import "cmp"

// Result is the result of [Check].
type Result uint8

// The results of [Check].
const (
	Valid    Result = iota
	Invalid         // wrong syntax or encoding
	TooDeep         // see [MaxDepth]
	TooMany         // see [MaxOpenNames]
	Repeated        // an object has a name twice
)

// Check reports whether text is one JSON value, with optional white space around
// it. It does not allocate for a valid text.
func Check(text []byte) Result {
	var names [MaxOpenNames]span
	s := Scanner{b: text, names: names[:0], fixed: true}
	if s.Value() != nil || s.End() != nil {
		return cmp.Or(s.why, Invalid)
	}
	return Valid
}
