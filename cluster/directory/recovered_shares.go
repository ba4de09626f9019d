package directory

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// Fingerprint identifies the set of shares. It equals the fingerprint that each share carries.
func (r *Recovery) Fingerprint() string {
	sum := sha256.Sum256([]byte(r.Recipient)) // not secret: a public key
	return hex.EncodeToString(sum[:8])
}

// HasReplaced reports whether the view knows the set of shares as one that a rekey has replaced.
func (v *View) HasReplaced(shares *Recovery) bool {
	fingerprint := shares.Fingerprint()
	waits := v.Keys.Rekey != nil && v.Keys.Rekey.Fingerprint == fingerprint
	return v.Recovery != nil && slices.Contains(v.Recovery.Others, fingerprint) && !waits
}

// adoptShares puts the shares in force that have authorized a recovery or a restore, at a time in Unix seconds.
// They are the only ones that the custodians have shown to exist. It also ends a waiting rekey, which a lost
// command may have cancelled.
func (v *View) adoptShares(shares *Recovery, at int64) {
	rekey := v.Keys.Rekey
	v.Keys.Rekey = nil
	if shares == nil || v.Recovery == nil || shares.Recipient == v.Recovery.Recipient {
		return
	}
	fingerprint := shares.Fingerprint()
	adopted := *shares
	adopted.Others = nil
	for _, other := range slices.Concat(v.Recovery.Others, shares.Others, []string{v.Recovery.Fingerprint()}) {
		if other != fingerprint && !slices.Contains(adopted.Others, other) {
			adopted = *adopted.withOther(other)
		}
	}
	v.Recovery = &adopted
	v.Keys.Rekeyed = at
	v.Keys.Due = true                                     // the other shares have opened the present data key
	if rekey != nil && rekey.Fingerprint == fingerprint { // only the last confirmations were lost
		v.revokeLeavers(rekey)
	}
}

// revokeLeavers revokes the principals that leave with a rekey. It ignores errors, so that the shares are
// replaced regardless.
func (v *View) revokeLeavers(rekey *Rekey) {
	for _, name := range rekey.Revoke {
		revokePrincipal(v, &RevokePrincipal{Name: name})
	}
}
