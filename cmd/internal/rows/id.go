package rows

import (
	"bytes"
	"fmt"
	"regexp"

	"cloakroom"
	"cloakroom/internal/idtext"
)

// hexID matches a UUID without dashes, as Django stores it in SQLite, and as databases print binary columns.
var hexID = regexp.MustCompile(`^(?:0x|\\x)?([0-9a-f]{32})$`)

// ParseID reads a pseudonym in a table or a list. Besides the forms of [idtext.ParseTyped], it takes a UUID without
// dashes or after urn:uuid:, and ignores surrounding spaces, quotes, brackets and a spreadsheet's ="…".
func ParseID(cell []byte) (cloakroom.Pseudonym, error) {
	if id, err := cloakroom.ParsePseudonym(cell); err == nil {
		return id, nil
	}
	text := bytes.TrimPrefix(trim(cell), []byte(`="`))
	text = bytes.ToLower(bytes.Trim(text, `"'[]{}()<> `))
	text = bytes.TrimPrefix(text, []byte("urn:uuid:"))
	if match := hexID.FindSubmatch(text); match != nil {
		digits := match[1]
		text = fmt.Appendf(nil, "%s-%s-%s-%s-%s", digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:])
	}
	return idtext.ParseTyped(text)
}
