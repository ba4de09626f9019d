package problem

import (
	"fmt"
	"strings"
)

// A node does not know under which name it is reached. So "type" and "instance"
// are relative URIs with a full path (RFC 9457, 3.1.1 and 3.1.5).
const (
	TypePrefix     = "/problems/" // followed by [Kind.Name]
	InstancePrefix = "/requests/" // followed by the request id
)

// Page returns the text that explains the problem type at path, or nil if the
// port has no such type.
func (p Port) Page(path string) []byte {
	name, ok := strings.CutPrefix(path, TypePrefix)
	if !ok {
		return nil
	}
	for _, k := range append(p.Kinds(), p.Of(ErrInternal)) {
		if k.Name == name {
			return fmt.Appendf(nil, "%s (status %d): %v\n\n%s\n", k.Name, k.Status, k.Err, advice(k.Status))
		}
	}
	return nil
}

func advice(status int) string {
	switch status {
	case 401, 403:
		return "Send a valid token whose grant covers the request."
	case 409, 412:
		return "Read the current state and decide again."
	case 429, 503:
		return "Nothing was done. Wait for Retry-After, or try another node."
	case 500:
		return "Give the request id to the operator, who finds the cause in the node's log."
	case 504:
		return "The change may have been made. Check the state, or retry with the same Idempotency-Key."
	}
	return "Correct the request. The members detail and faults, if present, say what is wrong."
}
