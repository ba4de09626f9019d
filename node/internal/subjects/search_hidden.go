package subjects

import (
	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/policy"
)

var errHiddenNeedsRights = cloakroom.Because(cloakroom.ErrDenied, "a search that includes hidden people also takes a grant with the action rights")

// anyDomain reports whether a search covers all domains of the caller. Staff do not know in which one a customer is.
func (s *readScope) anyDomain() bool { return s.hidden && len(s.domain) == 0 }

func (r *read) searchedDomains() policy.Domains {
	if r.scope.anyDomain() {
		return r.caller.Grant.Domains
	}
	return policy.NewDomains(r.domain)
}

// states returns the state of each hit of a search that includes hidden people, and otherwise nil.
func (x *pageSearch) states() (states []string) {
	if !x.read.scope.hidden {
		return nil
	}
	list := &x.s.cluster.Directory().Flags
	for i, id := range x.ids {
		state := "stored"
		switch slot, token := x.s.records.Slot(id), x.at[i].Token; {
		case list.Has(slot, token, directory.ScheduledErasure):
			state = "erasure-scheduled"
		case list.Has(slot, token, directory.Restriction):
			state = "restricted"
		case list.Has(slot, token, directory.Objection):
			state = "objected"
		}
		states = append(states, state)
	}
	return states
}
