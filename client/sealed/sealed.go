// Package sealed encrypts a value to its readers' public keys, so that a node stores what it
// cannot open. docs/reference/sealed-format.md defines the format.
//
// Most programs only parse keys here. They put the keys into client.Config, and the client then
// calls [Seal] and [Open] by itself.
package sealed

import (
	"bytes"
	"crypto/hpke"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"unicode/utf8"

	"cloakroom"
)

// Limits of the format.
const (
	MaxReaders      = 8
	MaxLabelBytes   = 64
	MaxContextBytes = 255
)

const (
	format     = 1
	block      = 64      // the plaintext is padded to a multiple of this
	overhead   = 32 + 16 // of one message: the encapsulated key and the tag
	entryHead  = len(keyID{}) + 2
	infoPrefix = "cloakroom/sealed/v1\x00"
)

// The reasons why [Open] fails.
var (
	ErrDamaged     = errors.New("the sealed value is truncated or damaged")
	ErrFormat      = errors.New("the sealed value has an unknown format")
	ErrNoKey       = errors.New("no private key was given")
	ErrOtherReader = errors.New("the value is sealed for another reader")
	ErrMismatch    = errors.New("the value was sealed for another person, field or context, or was altered; a renamed field needs its old name as the label")
)

// Seal encrypts value for each reader, and returns the text that a node stores. The label names
// the field and the context names the person: [Open] needs the same two.
func Seal(readers []*PublicKey, label, context, value string) (string, error) {
	info, err := newInfo(label, context)
	if err != nil {
		return "", err
	}
	size := (len(value)/block + 1) * block
	switch {
	case len(readers) == 0 || len(readers) > MaxReaders:
		return "", fmt.Errorf("a sealed value needs the public keys of 1 to %d readers, and has %d: %w", MaxReaders, len(readers), cloakroom.ErrMalformed)
	case !utf8.ValidString(value):
		return "", fmt.Errorf("the value is not valid UTF-8: %w", cloakroom.ErrMalformed)
	case size+overhead > math.MaxUint16:
		return "", fmt.Errorf("the value is too long to be sealed: %w", cloakroom.ErrTooLarge)
	}
	padded := make([]byte, size)
	defer clear(padded)
	padded[copy(padded, value)] = 0x80
	out := []byte{format, byte(len(readers))}
	for _, reader := range readers {
		message, err := hpke.Seal(reader.key, hpke.HKDFSHA256(), hpke.AES256GCM(), info, padded)
		if err != nil {
			return "", fmt.Errorf("seal for reader %s: %w", reader, err)
		}
		out = append(out, reader.id[:]...)
		out = binary.BigEndian.AppendUint16(out, uint16(len(message)))
		out = append(out, message...)
	}
	return base64.StdEncoding.EncodeToString(out), nil
}

// Open decrypts the text of a sealed value with whichever of the keys it was sealed for.
func Open(keys []*PrivateKey, label, context, text string) (string, error) {
	info, err := newInfo(label, context)
	if err != nil {
		return "", err
	}
	entries, err := parse(text)
	if err != nil {
		return "", err
	}
	if len(keys) == 0 {
		return "", ErrNoKey
	}
	cause := ErrOtherReader
	for _, e := range entries {
		for _, key := range keys {
			if key.public.id != e.reader {
				continue
			}
			if padded, err := hpke.Open(key.key(), hpke.HKDFSHA256(), hpke.AES256GCM(), info, e.message); err == nil {
				return unpad(padded)
			}
			cause = ErrMismatch
		}
	}
	return "", cause
}

// Valid reports whether text has the structure of a sealed value. It decrypts nothing.
func Valid(text string) bool {
	_, err := parse(text)
	return err == nil
}

// HasReaders reports whether text is a sealed value that names exactly these readers, in any order.
// It decrypts nothing.
func HasReaders(text string, readers []*PublicKey) bool {
	entries, err := parse(text)
	named, wanted := map[keyID]bool{}, map[keyID]bool{}
	for _, e := range entries {
		named[e.reader] = true
	}
	for _, reader := range readers {
		wanted[reader.id] = true
	}
	return err == nil && maps.Equal(named, wanted)
}

// CheckLabel returns an error if label cannot be the label of a field.
func CheckLabel(label string) error {
	if len(label) > MaxLabelBytes || strings.Contains(label, "\x00") {
		return fmt.Errorf("a label has at most %d bytes, and no zero byte: %w", MaxLabelBytes, cloakroom.ErrMalformed)
	}
	return nil
}

func newInfo(label, context string) ([]byte, error) {
	if context == "" || len(context) > MaxContextBytes || !utf8.ValidString(context) {
		return nil, fmt.Errorf("a context has 1 to %d bytes of UTF-8: %w", MaxContextBytes, cloakroom.ErrMalformed)
	}
	return []byte(infoPrefix + label + "\x00" + context), CheckLabel(label)
}

// entry is the part of a sealed value that is for one reader.
type entry struct {
	reader  keyID
	message []byte
}

// parse checks the whole structure of a sealed value.
func parse(text string) ([]entry, error) {
	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	switch {
	case err != nil || len(raw) < 2 || strings.ContainsAny(text, "\r\n"): // the decoder skips line ends
		return nil, ErrDamaged
	case raw[0] != format:
		return nil, ErrFormat
	case raw[1] == 0 || raw[1] > MaxReaders:
		return nil, ErrDamaged
	}
	entries, rest := make([]entry, raw[1]), raw[2:]
	for i := range entries {
		if len(rest) < entryHead {
			return nil, ErrDamaged
		}
		size := int(binary.BigEndian.Uint16(rest[entryHead-2:]))
		if size < overhead+block || (size-overhead)%block != 0 || size > len(rest)-entryHead {
			return nil, ErrDamaged
		}
		entries[i] = entry{keyID(rest), rest[entryHead:][:size]}
		rest = rest[entryHead+size:]
	}
	if len(rest) > 0 {
		return nil, ErrDamaged
	}
	return entries, nil
}

// unpad returns the value in a plaintext, and clears the plaintext.
func unpad(padded []byte) (string, error) {
	defer clear(padded)
	value, found := bytes.CutSuffix(bytes.TrimRight(padded, "\x00"), []byte{0x80})
	if !found || !utf8.Valid(value) {
		return "", ErrDamaged
	}
	return string(value), nil
}
