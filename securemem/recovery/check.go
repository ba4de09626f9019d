package recovery

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/securemem"
)

// ErrOtherSet is part of the error of [CheckShare] for a share of one of [Public.Others].
var ErrOtherSet = errors.New("it is of shares that were replaced, or that are not in force here yet")

// otherSetError reads as [cloakroom.ErrShare], and also matches [ErrOtherSet].
type otherSetError struct{}

func (otherSetError) Error() string   { return cloakroom.ErrShare.Error() }
func (otherSetError) Unwrap() []error { return []error{cloakroom.ErrShare, ErrOtherSet} }

// FingerprintOf returns the fingerprint of the set that a share names. It does not decode the share's secret part.
func FingerprintOf(text []byte) (string, error) {
	var head [9]byte // the fingerprint and k, which are 12 characters
	text = trim(text)
	if len(text) != TextBytes {
		return "", errShareForm
	}
	if _, err := base64.RawURLEncoding.Decode(head[:], text[len(sharePrefix):][:12]); err != nil {
		return "", errShareForm
	}
	return hex.EncodeToString(head[:len(fingerprint{})]), nil
}

// CheckShare returns the number of the share in text, which is in guarded memory. It returns
// [cloakroom.ErrShare] if the share is malformed, or if public is not nil and does not list it.
func CheckShare(memory *securemem.Memory, public *Public, text []byte) (number int, err error) {
	buf, err := memory.NewSecret(shareBytes)
	if err != nil {
		return 0, fmt.Errorf("check share: %w", err)
	}
	defer buf.Destroy()
	buf.Use(func(buf []byte) {
		s, hash, fault := readShare(buf, text)
		if fault != nil {
			err = fault
			return
		}
		number = int(s.index)
		if public != nil {
			err = public.checkIssued(&s, hash)
		}
	})
	if errors.Is(err, ErrOtherSet) {
		return 0, cloakroom.Because(otherSetError{}, err.Error())
	}
	if err != nil {
		return 0, cloakroom.Because(cloakroom.ErrShare, err.Error())
	}
	return number, nil
}

// checkIssued returns an error unless s is one of the shares that p lists.
func (p *Public) checkIssued(s *share, hash Hash) error {
	if slices.Contains(p.Others, hex.EncodeToString(s.fingerprint[:])) {
		return fmt.Errorf("%w: its fingerprint is %x, wanted is %s", ErrOtherSet, s.fingerprint, p.Fingerprint())
	}
	if s.fingerprint != p.fingerprint() {
		return fmt.Errorf("it is of another cluster, or of shares from before or after a rekey: "+
			"its fingerprint is %x, wanted is %s", s.fingerprint, p.Fingerprint())
	}
	at := int(s.index) - 1
	listed := at >= 0 && at < len(p.Shares) && p.Shares[at] == hash
	if !listed || int(s.threshold) != p.Threshold {
		return fmt.Errorf("share %d is not the one that was given out", s.index)
	}
	return nil
}
