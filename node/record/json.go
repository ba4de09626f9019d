package record

import (
	"bytes"

	"cloakroom/internal/jsonscan"
)

// Limits of json values.
const (
	MaxJSONDepth = jsonscan.MaxDepth
	MaxJSONNames = jsonscan.MaxOpenNames
)

// checkJSON accepts one strict JSON value other than null.
func checkJSON(value []byte) Reason {
	if bytes.HasPrefix(bytes.TrimLeft(value, " \t\r\n"), []byte("null")) {
		return reasonNull
	}
	switch jsonscan.Check(value) {
	case jsonscan.Valid:
		return ""
	case jsonscan.TooDeep:
		return reasonDeep
	case jsonscan.TooMany:
		return reasonMembers
	case jsonscan.Repeated:
		return reasonRepeated
	}
	return reasonJSON
}
