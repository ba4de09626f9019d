package record

import "bytes"

// minSealedText is the base64 of 66 bytes. An HPKE message alone has 48 more bytes than its text, so anything
// shorter is a value in clear that happens to be base64.
const minSealedText = 88

const reasonSealed = Reason("is a sealed field: it takes the base64 that a client makes with the readers' public keys, and no value in clear; the node has seen this value, and has not stored it")

// checkSealed accepts padded base64 of a plausible length. A node cannot check more, because it has no key.
func checkSealed(value []byte) Reason {
	text := bytes.TrimRight(value, "=")
	if len(value) < minSealedText || len(value)%4 != 0 || len(value)-len(text) > 2 {
		return reasonSealed
	}
	for _, c := range text {
		if !isDigit(c) && (c|0x20 < 'a' || c|0x20 > 'z') && c != '+' && c != '/' {
			return reasonSealed
		}
	}
	return ""
}
