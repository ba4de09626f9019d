package directory

import "slices"

// Minting decides which browser grants have ended for good. A browser grant carries the epoch of the view in which it was minted,
// and each use gets only the rights that remain. If a right is removed and later given back, the grant would regain it, so
// Minting then ends the grant. Since cluster level 3.
type Minting struct {
	Lost uint64 `json:"lost,omitempty"` // the epoch at which a right was last taken away
	From uint64 `json:"from,omitempty"` // browser grants from earlier epochs have ended
}

// note records that rights were gained or lost in v. A gain ends the browser grants that were minted before
// the last loss, and those minted below level 3, whose epoch is 0.
func (m *Minting) note(v *View, gains, loses bool) {
	if !v.Features().BrowserGrantEpochs() {
		return
	}
	if gains {
		m.From = max(m.From, m.Lost, 1)
	}
	if loses {
		m.Lost = v.Epoch
	}
}

// carryMinting sets the Minting of p, which replaces old.
func (v *View) carryMinting(old, p *Principal) {
	// A rotation that drops the oldest bearer token counts as a loss and a gain of rights, which ends the earlier browser grants.
	// Otherwise a later rotation could bring that token back, and its browser grants with it.
	forgets := p.Credential != old.Credential && len(old.Old) >= MaxOldTokens
	p.Minting = old.Minting
	p.Minting.note(v, forgets || v.widens(&p.Grant, &old.Grant) || old.Suspended && !p.Suspended,
		forgets || v.widens(&old.Grant, &p.Grant) || !old.Suspended && p.Suspended)
}

// showsMore reports whether s has a live field, or a purpose of one, that is retired or missing in other.
// A field that other does not know yet does not count.
func (s *Schema) showsMore(other *Schema) bool {
	return slices.ContainsFunc(s.Fields, func(f Field) bool {
		was := other.Number(f.Number)
		return was != nil && !f.Retired && (was.Retired || exceeds(f.Purposes, false, was.Purposes, false))
	})
}
