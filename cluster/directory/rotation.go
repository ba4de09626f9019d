package directory

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

const (
	// KindToken is the kind of the approval of a new bearer token.
	KindToken = "new-token"
	// MaxOldTokens is how many earlier tokens the directory keeps for a principal.
	MaxOldTokens = 8
	// MaxOverlapSeconds bounds how long an old token works beside the new one.
	MaxOverlapSeconds = 30 * 24 * 3600
	// lastAccessSeconds is the minimum overlap for the only principal with the action access.
	// It leaves time to correct a mistyped token hash, which no other principal could do.
	lastAccessSeconds = 3600
)

// OldToken is a bearer token that a newer one has replaced.
type OldToken struct {
	Credential Digest `json:"credential"`
	// Ends is the first unix second in which the token is refused. 0 means that it has
	// ended, whatever a node's clock says.
	Ends int64 `json:"ends,omitempty"`

	Workload Workload `json:"workload,omitzero"`
	// Known means that one person, who is not its holder, may know the token. Since cluster level 10.
	Known bool `json:"known,omitempty"`
}

// RotateToken gives a principal a new bearer token. It needs a second person if the
// principal's grant does. It needs cluster level 1.
type RotateToken struct {
	Name       string `json:"name"`
	Credential Digest `json:"credential"`
	OverlapSec int64  `json:"overlap_sec"`        // how long earlier tokens still work, at most
	WrapSec    int64  `json:"wrap_sec,omitempty"` // see [Request.WrapSec]
	By         string `json:"by"`
	At         int64  `json:"at"` // unix seconds

	Workload Workload `json:"workload,omitzero"`
}

// EndOldTokens ends all tokens of a principal but the newest. It needs level 1.
type EndOldTokens struct {
	Name string `json:"name"`
	By   string `json:"by"`
}

// Content returns the hash that a second person approves.
func (r *RotateToken) Content() Digest {
	if !r.Workload.IsZero() { // each call draws another credential
		return hashOf([]any{r.Name, r.Workload, r.OverlapSec, r.WrapSec, r.By})
	}
	return sha256.Sum256(fmt.Appendf(nil, "%s %x %d %d %s", r.Name, r.Credential[:], r.OverlapSec, r.WrapSec, r.By))
}

// TokenNeedsSecond reports whether a new token for p needs a second person: the grant
// needed one when it was made, or would need one now.
func (v *View) TokenNeedsSecond(p *Principal) bool { return p.Seconded || v.RegrantNeedsSecond(p) }

// CheckRotation returns the result that cmd would have once it is approved.
func (v *View) CheckRotation(cmd *RotateToken) Result {
	p := v.PrincipalNamed(cmd.Name)
	switch {
	case !v.Accessor(cmd.By, cmd.At):
		return denied("this takes a principal with the action access")
	case p == nil:
		return notFound("no such principal")
	case p.Revoked, p.Grant.Expires != 0 && p.Grant.Expires <= cmd.At:
		return conflict("the principal was revoked, or has expired")
	case cmd.Credential == Digest{} || cmd.At <= 0 || cmd.OverlapSec < 0 || cmd.OverlapSec > MaxOverlapSeconds:
		return invalid("an old token works for 0 s to 30 days")
	case wrapFault(cmd.WrapSec, &p.Grant) != "":
		return invalid(wrapFault(cmd.WrapSec, &p.Grant))
	case p.Credential == cmd.Credential && p.Wrapped() == (cmd.WrapSec > 0) && (!p.Wrapped() || cmd.At < p.Wrap.Ends):
		return already()
	case !cmd.Workload.IsZero() && p.Workload == cmd.Workload:
		return already()
	case v.credentialTaken(cmd.Credential):
		return conflict("the token or code is or was in use: generate a new one")
	case cmd.OverlapSec < lastAccessSeconds && v.isLastAccessor(p):
		return conflict("it is the last principal with the action access: give the old token at least 1h, and end it by using the new one")
	case cmd.OverlapSec > 0 && len(p.Old) >= MaxOldTokens && p.Old[0].Ends > cmd.At:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("%d old tokens still work: run 'cloakroom principals end-old-tokens' first", MaxOldTokens)}
	}
	return v.checkBinding(p.Name, &p.Grant, cmd.Workload, cmd.At)
}

func rotateToken(next *View, cmd *RotateToken) Result {
	result := next.CheckRotation(cmd)
	if result.Code == Already && next.Features().ApprovalTargets() && cmd.EndsOverlap(next) {
		return endStolenTokens(next, cmd)
	}
	if result.Code != Done {
		return result
	}
	p := *next.PrincipalNamed(cmd.Name)
	if next.TokenNeedsSecond(&p) && !next.consumeApproval(KindToken, cmd.Content()) {
		return denied("a new token for this grant needs a second person")
	}
	// An approval to confirm or resume the principal was meant for the holder of the old token.
	next.dropBelowLevel10(func(a *Approval) bool { return a.Content == PrincipalContent(p.Name) })
	var ends int64
	if cmd.OverlapSec > 0 {
		ends = cmd.At + cmd.OverlapSec
	} else { // the old token may be stolen, and the thief's approvals would count again after a resume
		next.dropBelowLevel10(func(a *Approval) bool { return a.By == p.Name || a.ApprovedBy == p.Name })
	}
	replaced := OldToken{Credential: p.Credential, Ends: ends, Workload: p.Workload}
	if next.Features().ApprovalTargets() {
		replaced.Known = next.MadeAlone(&p) || p.TokenKnown || p.Wrap != Wrap{}
	}
	if p.Wrapped() {
		replaced.Ends = 0 // a code never works as a token
	}
	p.Old = append(endingBy(p.Old, ends), replaced)
	p.Old = p.Old[max(0, len(p.Old)-MaxOldTokens):]
	p.Credential, p.Wrap = cmd.Credential, wrapOf(cmd.Credential, cmd.At, cmd.WrapSec)
	p.Workload = cmd.Workload
	next.updatePrincipal(&p)
	return Result{}
}

// EndsOverlap reports whether a rotation that is made already is repeated without its overlap, as after a theft.
func (r *RotateToken) EndsOverlap(v *View) bool {
	return r.OverlapSec == 0 && v.PrincipalNamed(r.Name).OldEnds() != 0
}

// endStolenTokens ends the old tokens, and every approval and request that a thief may have made or given with one.
func endStolenTokens(next *View, cmd *RotateToken) Result {
	next.endApprovals(func(a *Approval) string {
		if a.By == cmd.Name || a.ApprovedBy == cmd.Name {
			return tokenReplaced(cmd.Name)
		}
		return ""
	})
	return endOldTokens(next, &EndOldTokens{Name: cmd.Name, By: cmd.By})
}

func endOldTokens(next *View, cmd *EndOldTokens) Result {
	before := next.PrincipalNamed(cmd.Name)
	switch {
	case !next.liveAccessor(cmd.By):
		return denied("this takes a principal with the action access")
	case before == nil:
		return notFound("no such principal")
	case before.OldEnds() == 0:
		return already()
	}
	p := *before
	p.Old = endingBy(p.Old, 0)
	next.updatePrincipal(&p)
	return Result{}
}

// endingBy returns a copy of tokens in which none ends later than ends.
func endingBy(tokens []OldToken, ends int64) []OldToken {
	tokens = slices.Clone(tokens)
	for i := range tokens {
		tokens[i].Ends = min(tokens[i].Ends, ends)
	}
	return tokens
}

// OldEnds returns when the last of the earlier tokens ends, in unix seconds, or 0.
func (p *Principal) OldEnds() (ends int64) {
	for _, old := range p.Old {
		ends = max(ends, old.Ends)
	}
	return ends
}

// credentialTaken reports whether a principal or a request has this token or code.
func (v *View) credentialTaken(c Digest) bool {
	return v.byCredential[c] != nil || slices.ContainsFunc(v.Requests, func(r *Request) bool { return r.Credential == c })
}

// updatePrincipal replaces the principal that has p's name with p.
func (v *View) updatePrincipal(p *Principal) {
	at, _ := v.principalAt(p.Name)
	v.replacePrincipal(at, p)
}
