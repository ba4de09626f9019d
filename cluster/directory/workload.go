package directory

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"cloakroom/internal/actions"
)

// Workload names the JWTs that a principal sends in place of a static token. The credential beside it is random.
// It needs cluster level 9.
type Workload struct {
	Platform string `json:"platform"`
	Sub      string `json:"sub"` // the value of the platform's [Platform.WorkloadClaim]
}

// IsZero reports whether there is no binding.
func (w Workload) IsZero() bool { return w == Workload{} }

// String returns PLATFORM/SUB, or "" if w is zero.
func (w Workload) String() string {
	if w.IsZero() {
		return ""
	}
	return w.Platform + "/" + w.Sub
}

const (
	maxClaimBytes = 512
	wantClaim     = "must be 1 to 512 bytes of text, without control characters or surrounding spaces"
)

func validClaim(text string) bool {
	fits := text != "" && len(text) <= maxClaimBytes
	return fits && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) && strings.TrimSpace(text) == text
}

// Workloads returns the workloads that can call as p at a time in Unix seconds: its binding, and those that a rotation has left valid.
func (p *Principal) Workloads(at int64) (list []Workload) {
	if p.Revoked {
		return nil
	}
	if !p.Workload.IsZero() {
		list = append(list, p.Workload)
	}
	for _, old := range p.Old {
		if !old.Workload.IsZero() && at < old.Ends {
			list = append(list, old.Workload)
		}
	}
	return list
}

// UsesPlatform reports whether one of [Principal.Workloads] belongs to the platform.
func (p *Principal) UsesPlatform(name string, at int64) bool {
	return slices.ContainsFunc(p.Workloads(at), func(w Workload) bool { return w.Platform == name })
}

// workloadFault returns why no workload may have the grant, or "". A platform's owner could otherwise act as a second person.
func (g *Grant) workloadFault() string {
	for _, a := range append(actions.With(actions.Duty), actions.SchemaWrite) {
		if g.has(a) {
			return "a principal that is bound to a workload cannot have the action " + string(a)
		}
	}
	return ""
}

// checkBinding returns the result of binding the named principal, whose grant is g, to w. A zero w passes.
func (v *View) checkBinding(name string, g *Grant, w Workload, at int64) Result {
	switch {
	case w.IsZero():
		return Result{}
	case v.Platform(w.Platform) == nil:
		return invalid("the workload names no trusted platform; 'cloakroom platforms list' shows them")
	case !validClaim(w.Sub):
		return invalid("the sub of a workload " + wantClaim)
	case g.workloadFault() != "":
		return invalid(g.workloadFault())
	}
	for _, p := range v.Principals {
		if p.Name != name && slices.Contains(p.Workloads(at), w) {
			return conflict("that workload is bound to " + p.Name + ", and can have only one principal")
		}
	}
	for _, r := range v.Requests {
		if r.Name != name && r.Workload == w && at < r.Expires {
			return conflict("the request for " + r.Name + " names that workload, which can have only one principal")
		}
	}
	return Result{}
}
