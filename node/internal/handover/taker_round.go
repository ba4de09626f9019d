package handover

import (
	"cmp"
	"slices"
	"strings"

	"cloakroom/cluster/wire"
	"cloakroom/node/internal/membership"
)

// round holds the refusals that matter after one round of requests for the keys. Each may be nil.
type round struct {
	final     *membership.Refusal // asking again cannot help
	pending   *membership.Refusal // a custodian must admit the node
	explained *membership.Refusal // the first other one that gives a reason

	// renewAt lists the members that have the keys and ask for no admission. It is empty unless they outnumber those
	// that ask for one, because either side may lag: it lacks the admission, or the removal before a second join.
	renewAt []string
}

// sortRefusals judges the refusals of the addresses that were asked. Only the addresses of members are trusted with a
// final refusal, because a caller has merely announced the others.
func sortRefusals(asked, members []string, refusals map[string]*membership.Refusal) (r round) {
	askForAdmission := 0
	for _, addr := range asked {
		refusal := refusals[addr]
		switch {
		case refusal == nil || refusal.Text == membership.SealedText:
		case refusal.Verdict == wire.Unadmitted:
			r.pending = refusal
			askForAdmission++
		case refusal.Verdict.Final() && refusal.Verdict != wire.Differs && slices.Contains(members, addr):
			r.final = refusal // people can fix Differs
		default:
			r.explained = cmp.Or(r.explained, refusal)
			unconfirmed := strings.HasPrefix(refusal.Text, membership.Unconfirmed)
			if slices.Contains(members, addr) && !unconfirmed {
				r.renewAt = append(r.renewAt, addr)
			}
		}
	}
	if len(r.renewAt) <= askForAdmission {
		r.renewAt = nil
	}
	return r
}
