package search

import (
	"cloakroom/cluster/directory"
	"cloakroom/securemem"
)

// slabPurpose names the index in the counters of its arena.
const slabPurpose = "search"

// Size returns the record memory that the index takes in an arena, or 0 if there is no index yet.
func Size(arena *securemem.Arena) int64 { return arena.Stats().Purposes[slabPurpose] }

// BytesPerSubject returns the least record memory that the index of a schema takes for one subject. DESIGN.md has the parts.
func BytesPerSubject(schema *directory.Schema) (bytes int64) {
	for _, f := range schema.Fields {
		switch {
		case f.Retired || f.Search == "":
		case f.Search == directory.Partial:
			bytes += 10 + 33
		default:
			bytes += 10
		}
	}
	if bytes > 0 {
		bytes += 16
	}
	return bytes
}
