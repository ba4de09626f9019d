package directory

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom"
)

const (
	// KindPlatform is the kind of the approval to add or change a platform.
	KindPlatform = "platform"
	// MaxPlatforms bounds the platforms of a cluster.
	MaxPlatforms = 16
	// MaxPlatformKeys bounds the keys of one platform.
	MaxPlatformKeys = 32
)

// Platform is a trusted issuer of workloads' JWTs. It needs cluster level 9.
type Platform struct {
	Name    string        `json:"name"`
	Iss     string        `json:"iss"`
	KeysURL string        `json:"keys_url,omitempty"` // "": the keys came from a file
	CA      string        `json:"ca,omitempty"`       // PEM certificates for KeysURL; "": those of the node's machine
	Keys    []PlatformKey `json:"keys,omitempty"`     // with KeysURL, the last good ones
	// Seconded means that two people have agreed to the entry. The directory sets it.
	Seconded bool `json:"seconded,omitempty"`

	// Since cluster level 10. In a view, "" is the default. In [PutPlatform], it keeps the present value.
	Audience string `json:"audience,omitempty"` // what a JWT must have in aud
	Claim    string `json:"claim,omitempty"`    // the JWT claim that identifies a workload
}

// PlatformKey is a public key that verifies JWTs.
type PlatformKey struct {
	ID   string `json:"kid,omitempty"`
	PKIX string `json:"pkix"` // the DER of a SubjectPublicKeyInfo, in base64
}

// PutPlatform adds or changes a platform. It spends an approval of [KindPlatform].
type PutPlatform struct {
	Platform Platform `json:"platform"`
	By       string   `json:"by"`
	// At comes with a JWT claim, and is the Unix second at which the bindings are counted. It needs cluster level 10.
	At int64 `json:"at,omitzero"`
}

// RemovePlatform ends the trust in a platform. The principals keep their bindings.
type RemovePlatform struct {
	Name string `json:"name"`
	By   string `json:"by"`
}

// SetPlatformKeys stores the keys that a node has fetched.
type SetPlatformKeys struct {
	Name string        `json:"name"`
	Was  Digest        `json:"was"` // the [Platform.Hash] before the fetch
	Keys []PlatformKey `json:"keys"`
}

// Hash identifies the entry, with its keys.
func (p *Platform) Hash() Digest { return hashOf(p) }

// Content returns the hash that a second person approves. It covers the present entry and its principals, so that
// nobody can keep an approval until the platform has more rights.
func (cmd *PutPlatform) Content(v *View) Digest {
	var old Platform
	if v.Platform(cmd.Platform.Name) != nil {
		old = v.approvedEntry(cmd.Platform.Name)
	}
	timeless := *cmd
	timeless.At = 0
	return hashOf([]any{&timeless, old, v.BoundTo(cmd.Platform.Name, 0)})
}

// BoundTo returns the names of the principals that a platform can act as, at a time in Unix seconds.
func (v *View) BoundTo(platform string, at int64) (names []string) {
	for _, p := range v.Principals {
		if p.UsesPlatform(platform, at) {
			names = append(names, p.Name)
		}
	}
	return names
}

// Audience returns the value that a JWT for this cluster has in aud, unless its platform names another.
func (v *View) Audience() string { return "cloakroom:" + v.ClusterID.String() }

// Platform returns the platform of that name, or nil.
func (v *View) Platform(name string) *Platform {
	if at, there := v.platformAt(name); there {
		return &v.Platforms[at]
	}
	return nil
}

func (v *View) platformAt(name string) (int, bool) {
	return slices.BinarySearchFunc(v.Platforms, name, func(p Platform, name string) int { return strings.Compare(p.Name, name) })
}

// KeepsKeys reports whether the present keys stay valid after cmd, until its address has answered. So no call fails
// before the first fetch. Keys that one person has added alone get no second person's approval that way.
func (v *View) KeepsKeys(cmd *PutPlatform) bool {
	old := v.Platform(cmd.Platform.Name)
	if old == nil || old.Iss != cmd.Platform.Iss || cmd.Platform.KeysURL == "" {
		return false
	}
	return old.Seconded || v.Settings.SinglePerson
}

// PlatformAfter returns the entry that cmd would store.
func (v *View) PlatformAfter(cmd *PutPlatform) *Platform {
	p := cmd.Platform
	last := v.LastEntry(p.Name)
	p.Audience = storedChoice(p.Audience, last.Audience, v.Audience())
	p.Claim = storedChoice(p.Claim, last.Claim, DefaultClaim)
	p.Seconded = !v.Settings.SinglePerson
	if v.KeepsKeys(cmd) {
		p.Keys = v.Platform(p.Name).Keys
	}
	return &p
}

// CheckPlatform returns the result that cmd would have once it is approved.
func (v *View) CheckPlatform(cmd *PutPlatform) Result {
	p := &cmd.Platform
	old := v.Platform(p.Name)
	switch {
	case !v.liveAccessor(cmd.By):
		return denied("this takes a principal with the action access")
	case !cloakroom.ValidName(p.Name):
		return invalid("platform: malformed name")
	case !validClaim(p.Iss):
		return invalid("iss " + wantClaim)
	case p.Audience != "" && !validClaim(p.Audience):
		return invalid("the audience " + wantClaim)
	case p.Claim != "" && !validClaim(p.Claim):
		return invalid("the name of the claim " + wantClaim)
	case (p.KeysURL == "") == (len(p.Keys) == 0):
		return invalid("a platform has either keys or their address")
	case p.KeysURL == "" && p.CA != "":
		return invalid("a CA is only for keys from an address")
	case len(p.Keys) > MaxPlatformKeys:
		return invalid(fmt.Sprintf("a platform has at most %d keys", MaxPlatformKeys))
	case old != nil && old.Hash() == v.PlatformAfter(cmd).Hash():
		return already()
	case old == nil && len(v.Platforms) >= MaxPlatforms:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("a cluster trusts at most %d platforms", MaxPlatforms)}
	}
	return v.checkClaimChange(cmd)
}

func putPlatform(next *View, cmd *PutPlatform) Result {
	if result := next.CheckPlatform(cmd); result.Code != Done {
		return result
	}
	if !next.consumeApproval(KindPlatform, cmd.Content(next)) {
		return denied("trusting a platform needs a second person: repeat the command")
	}
	p := next.PlatformAfter(cmd)
	at, there := next.platformAt(p.Name)
	next.Platforms = slices.Clone(next.Platforms)
	if there {
		next.Platforms[at] = *p
	} else {
		next.Platforms = slices.Insert(next.Platforms, at, *p)
		next.noteTrust(p.Name, true)
		next.pruneRemovedPlatforms()
	}
	return Result{}
}

func removePlatform(next *View, cmd *RemovePlatform) Result {
	if !next.liveAccessor(cmd.By) {
		return denied("this takes a principal with the action access")
	}
	at, there := next.platformAt(cmd.Name)
	if !there {
		return already()
	}
	removed := next.Platforms[at]
	next.Platforms = slices.Delete(slices.Clone(next.Platforms), at, at+1)
	next.rememberRemoved(&removed)
	next.noteTrust(cmd.Name, false)
	// With an approved change, one person could bring the platform back. Approvals do not name theirs, so all are dropped.
	next.dropBelowLevel10(func(a *Approval) bool { return a.Kind == KindPlatform })
	return Result{}
}

// noteTrust records that the principals of a platform gain or lose their rights, so that its return revives no browser grant.
func (v *View) noteTrust(platform string, trusted bool) {
	v.Principals = slices.Clone(v.Principals)
	for i, old := range v.Principals {
		if old.UsesPlatform(platform, 0) {
			p := *old
			p.Minting.note(v, trusted, !trusted)
			v.Principals[i] = &p
		}
	}
	v.indexPrincipals()
}

func setPlatformKeys(next *View, cmd *SetPlatformKeys) Result {
	at, there := next.platformAt(cmd.Name)
	switch {
	case len(cmd.Keys) == 0 || len(cmd.Keys) > MaxPlatformKeys:
		return invalid(fmt.Sprintf("a platform has 1 to %d keys", MaxPlatformKeys))
	case there && slices.Equal(next.Platforms[at].Keys, cmd.Keys):
		return already()
	case !there || next.Platforms[at].Hash() != cmd.Was || next.Platforms[at].KeysURL == "":
		return conflict("the platform has changed during the fetch")
	}
	next.Platforms = slices.Clone(next.Platforms)
	next.Platforms[at].Keys = cmd.Keys
	return Result{}
}
