package admin

import (
	"regexp"
	"slices"
	"strings"

	"cloakroom/cluster/directory"
)

// likePseudonym matches enough of a pseudonym or a marker to identify a person, even if the rest is mistyped.
var likePseudonym = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4|-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{8}|[0-9a-f]{32}|ck[a-z2-7]{24}`)

// loggedTarget returns what the audit log says of a call's target. Every marker and many pseudonyms have the form of a name, so a
// caller's mix-up could put one into the log. The real name of a principal, a node or a domain stays, whatever it looks like.
func (az *Authorizer) loggedTarget(target string) string {
	name, _, _ := strings.Cut(target, "=") // a node's new address follows its name
	if !likePseudonym.MatchString(name) {
		return target
	}
	// The target of an approval has the name of its requester in the middle.
	named := func(known string) bool { return strings.Contains(name, known) && likePseudonym.MatchString(known) }
	view := az.cfg.Cluster.Known()
	if view == nil {
		return "(pseudonym)"
	}
	isRealName := slices.ContainsFunc(view.Principals, func(p *directory.Principal) bool { return named(p.Name) }) ||
		slices.ContainsFunc(view.Requests, func(r *directory.Request) bool { return named(r.Name) }) ||
		slices.ContainsFunc(view.Nodes, func(n directory.NodeInfo) bool { return named(n.Name) }) ||
		slices.ContainsFunc(view.Domains, func(d directory.DomainInfo) bool { return named(d.Name) })
	if isRealName {
		return target
	}
	return "(pseudonym)"
}
