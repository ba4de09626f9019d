package subjects

import (
	"encoding/json"
)

// mustJSON marshals a value of this package, which cannot fail.
func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("subjects: marshal own type: " + err.Error())
	}
	return b
}
