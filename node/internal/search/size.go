package search

import "cloakroom/cluster/directory"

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
