package schemafile

import (
	"encoding/json"
	"regexp"
	"slices"

	"cloakroom/client"
	"cloakroom/internal/fieldtype"
)

// The values of the key compare.
const (
	canonical    = "canonical"
	noComparison = "none"
)

// comparisonOf returns the compare that a node gives f. old is the stored field, or zero for a new one.
func comparisonOf(f, old client.SchemaField) string {
	switch {
	case f.Compare != "":
		return f.Compare
	case !old.Unique && isCanonicalByDefault(f):
		return canonical
	}
	return old.Compare
}

func isCanonicalByDefault(f client.SchemaField) bool {
	return f.Unique && fieldtype.Type(f.Type).Allows(fieldtype.Compare)
}

// ForFile returns a node's schema with `compare: none` for each field that another cluster would otherwise make canonical.
// It keeps the members that it does not know.
func ForFile(document []byte) ([]byte, error) {
	var schema struct {
		Epoch  uint32            `json:"epoch"`
		Fields []json.RawMessage `json:"fields"`
	}
	if err := json.Unmarshal(document, &schema); err != nil {
		return nil, err
	}
	for i, text := range schema.Fields {
		var f client.SchemaField
		if err := json.Unmarshal(text, &f); err != nil {
			return nil, err
		}
		if f.Compare == "" && isCanonicalByDefault(f) {
			schema.Fields[i] = slices.Concat(text[:len(text)-len("}")], []byte(`,"compare":"none"}`))
		}
	}
	return json.Marshal(schema)
}

var compareNone = regexp.MustCompile(`"compare"\s*:\s*"none"`)

// ForNode returns a JSON schema with the empty string for `compare: none`, which nodes of 0.12.0 accept too.
func ForNode(document []byte) []byte {
	return compareNone.ReplaceAll(document, []byte(`"compare":""`))
}
