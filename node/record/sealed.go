package record

import "encoding/base64"

// The structure of a sealed value, as docs/reference/sealed-format.md defines it.
const (
	sealedFormat     = 1
	sealedMaxReaders = 8
	sealedKeyID      = 8       // bytes before the length of each message
	sealedOverhead   = 32 + 16 // of a message: the encapsulated key and the tag
	sealedBlock      = 64      // the plaintext is padded to a multiple of this
)

const reasonSealed = Reason("is a sealed field: it takes the base64 that a client makes with the readers' public keys, and no value in clear; the node has seen this value, and has not stored it")

var strictBase64 = base64.StdEncoding.Strict()

// checkSealed accepts the values whose structure a reader accepts. A node cannot check more, because it has no key.
// The value may be in clear, so only the bytes of the headers are decoded.
func checkSealed(value []byte) Reason {
	size, ok := decodedSize(value)
	if !ok || size < 2 || decodedByte(value, 0) != sealedFormat {
		return reasonSealed
	}
	readers := decodedByte(value, 1)
	if readers == 0 || readers > sealedMaxReaders {
		return reasonSealed
	}
	at := 2
	for range readers {
		at += sealedKeyID
		if at+2 > size {
			return reasonSealed
		}
		message := decodedByte(value, at)<<8 | decodedByte(value, at+1)
		padded := message - sealedOverhead
		if padded < sealedBlock || padded%sealedBlock != 0 {
			return reasonSealed
		}
		at += 2 + message
	}
	if at != size {
		return reasonSealed
	}
	return ""
}

// decodedSize returns the number of bytes in text, and reports whether text is padded base64 without line breaks.
func decodedSize(text []byte) (int, bool) {
	if len(text) == 0 || len(text)%4 != 0 {
		return 0, false
	}
	whole := len(text) - 4
	for _, c := range text[:whole] {
		isLetter := c|0x20 >= 'a' && c|0x20 <= 'z'
		if !isLetter && !isDigit(c) && c != '+' && c != '/' {
			return 0, false
		}
	}
	var last [3]byte
	defer clear(last[:])
	n, err := strictBase64.Decode(last[:], text[whole:])
	return whole/4*3 + n, err == nil && n > 0
}

// decodedByte returns byte i of the valid base64 in text.
func decodedByte(text []byte, i int) int {
	var group [3]byte
	defer clear(group[:])
	_, _ = strictBase64.Decode(group[:], text[i/3*4:][:4]) // decodedSize has checked the text
	return int(group[i%3])
}
