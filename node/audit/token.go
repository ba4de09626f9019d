package audit

import (
	"encoding/base64"
	"time"
)

// Token names a person in the log. It is a pseudonym, encrypted with the key of the month
// in which the line was written.
type Token [16]byte

// quotedToken is the length of a token in a line: 22 characters of base64url, in quotes.
const quotedToken = 24

func (t *Token) appendQuoted(b []byte) []byte {
	return append(base64.RawURLEncoding.AppendEncode(append(b, '"'), t[:]), '"')
}

// Cipher is a block cipher under the key of one month.
type Cipher interface {
	Encrypt(dst, src []byte)
	EncryptAll(dst, src []byte) // each block on its own
	Decrypt(dst, src []byte)
	Destroy()
}

// Keys returns a new cipher for a month in UTC.
type Keys func(year int, month time.Month) (Cipher, error)

// monthKey holds the cipher of one month at a time.
type monthKey struct {
	keys   Keys
	cipher Cipher
	year   int
	month  time.Month
}

// turnTo makes the cipher that of the month of t.
func (k *monthKey) turnTo(t time.Time) (changed bool, err error) {
	year, month, _ := t.UTC().Date()
	if k.cipher != nil && year == k.year && month == k.month {
		return false, nil
	}
	k.close()
	cipher, err := k.keys(year, month)
	if err != nil {
		return false, err
	}
	k.cipher, k.year, k.month = cipher, year, month
	return true, nil
}

func (k *monthKey) close() {
	if k.cipher != nil {
		k.cipher.Destroy()
		k.cipher = nil
	}
}
