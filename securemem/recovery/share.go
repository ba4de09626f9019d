package recovery

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"

	"cloakroom/securemem"
)

// Share, format 1. docs/reference/storage-format.md#the-shares has the table of its bytes.
// The checksum only detects typing mistakes. The SHA-256 of all 46 bytes shows whether the share
// was issued; see [Public].
const (
	sharePrefix  = "cloakroom-share-1."
	shareBytes   = 46
	valueBytes   = 32
	valueAt      = 10
	checksumAt   = 42
	checksumSize = shareBytes - checksumAt

	// TextBytes is the length of a share's text.
	TextBytes = len(sharePrefix) + (shareBytes*8+5)/6
)

type fingerprint [8]byte

// share is a decoded share. value points into guarded memory.
type share struct {
	fingerprint      fingerprint
	threshold, index byte
	value            []byte
}

var errShareForm = errors.New("it is not a share as it was given out: " +
	"copy all of it, from cloakroom-share-1 to the end of the line")

// write encodes s as text into to, which has TextBytes bytes, and returns the share's hash.
// It is called inside securemem.Do.
func (s *share) write(to []byte) Hash {
	var b [shareBytes]byte
	copy(b[:], s.fingerprint[:])
	b[8] = s.threshold
	b[9] = s.index
	copy(b[valueAt:], s.value)
	sum := securemem.SHA256(b[:checksumAt])
	copy(b[checksumAt:], sum[:checksumSize])
	copy(to, sharePrefix)
	base64.RawURLEncoding.Encode(to[len(sharePrefix):], b[:])
	return securemem.SHA256(b[:])
}

// readShare decodes text into buf, which is shareBytes of guarded memory. The returned share points
// into buf. White space around text is ignored. It is called inside securemem.Do.
func readShare(buf, text []byte) (share, Hash, error) {
	text = trim(text)
	if len(text) != TextBytes || string(text[:len(sharePrefix)]) != sharePrefix {
		return share{}, Hash{}, errShareForm
	}
	n, err := base64.RawURLEncoding.Strict().Decode(buf, text[len(sharePrefix):])
	if err != nil || n != shareBytes { // not wrapped, so that nothing about the input leaks
		return share{}, Hash{}, errShareForm
	}
	sum := securemem.SHA256(buf[:checksumAt])
	if subtle.ConstantTimeCompare(sum[:checksumSize], buf[checksumAt:shareBytes]) != 1 {
		return share{}, Hash{}, errors.New("a character of the share is wrong: copy it again")
	}
	s := share{threshold: buf[8], index: buf[9], value: buf[valueAt:checksumAt]}
	copy(s.fingerprint[:], buf)
	return s, securemem.SHA256(buf[:shareBytes]), nil
}

// trim returns text without the ASCII white space around it. Unlike
// bytes.TrimSpace it never decodes runes.
func trim(text []byte) []byte {
	space := func(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }
	for len(text) > 0 && space(text[0]) {
		text = text[1:]
	}
	for len(text) > 0 && space(text[len(text)-1]) {
		text = text[:len(text)-1]
	}
	return text
}
