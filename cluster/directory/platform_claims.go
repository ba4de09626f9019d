package directory

import (
	"cmp"
	"fmt"
	"slices"
)

// DefaultClaim identifies a workload, unless its platform names another JWT claim.
const DefaultClaim = "sub"

// AudienceOf returns the value that a JWT of p must have in aud.
func (v *View) AudienceOf(p *Platform) string {
	if p.Audience == "" {
		return v.Audience()
	}
	return p.Audience
}

// WorkloadClaim returns the name of the JWT claim that identifies a workload of p.
func (p *Platform) WorkloadClaim() string { return cmp.Or(p.Claim, DefaultClaim) }

// LastEntry returns the entry of a platform. For one that is missing, it has the audience and the JWT claim on which its
// bindings rely, so that removing a platform and setting it again changes neither.
func (v *View) LastEntry(name string) *Platform {
	if p := v.Platform(name); p != nil {
		return p
	}
	at := slices.IndexFunc(v.RemovedPlatforms, func(p Platform) bool { return p.Name == name })
	if at >= 0 && len(v.BoundTo(name, 0)) > 0 {
		return &v.RemovedPlatforms[at]
	}
	return &Platform{Name: name}
}

// storedChoice returns what an entry holds after a command has named a value, or "" to keep the present one.
func storedChoice(named, present, standard string) string {
	if named == standard {
		return ""
	}
	return cmp.Or(named, present)
}

// checkClaimChange refuses another JWT claim while principals are bound, because their bindings would then name
// other workloads.
func (v *View) checkClaimChange(cmd *PutPlatform) Result {
	name := cmd.Platform.Name
	last := v.LastEntry(name)
	if v.PlatformAfter(cmd).Claim == last.Claim {
		return Result{}
	}
	bound := v.BoundTo(name, cmd.At)
	if len(bound) == 0 {
		return Result{}
	}
	return conflict(fmt.Sprintf("the claim of %s stays %+q while principals are bound to it, such as %s: "+
		"set the platform under another name, and move them there with 'cloakroom principals rotate'",
		name, last.WorkloadClaim(), bound[0]))
}

// rememberRemoved keeps what [View.LastEntry] needs of a platform that has just been removed.
func (v *View) rememberRemoved(p *Platform) {
	if p.Audience != "" || p.Claim != "" {
		kept := Platform{Name: p.Name, Audience: p.Audience, Claim: p.Claim}
		v.RemovedPlatforms = append(slices.Clone(v.RemovedPlatforms), kept)
	}
	v.pruneRemovedPlatforms()
}

// pruneRemovedPlatforms forgets those that are set again, or have no principals.
func (v *View) pruneRemovedPlatforms() {
	v.RemovedPlatforms = slices.DeleteFunc(slices.Clone(v.RemovedPlatforms), func(p Platform) bool {
		return v.Platform(p.Name) != nil || len(v.BoundTo(p.Name, 0)) == 0
	})
	if len(v.RemovedPlatforms) == 0 {
		v.RemovedPlatforms = nil
	}
}
