package directory

import (
	"cmp"
	"slices"
)

// maxEnded bounds [View.Ended]. Beyond it, only the explanation of a refusal is lost.
const maxEnded = 256

// Ended records why an approval or a request for a principal has ended early. It allows nothing.
type Ended struct {
	Hash    Digest `json:"hash"`
	Key     Digest `json:"key"` // see [Approval.key]
	Reason  string `json:"reason"`
	Expires int64  `json:"expires"` // unix seconds; when it would have expired
}

// SpendApproval uses up the approval of an action that no other command performs, and ends the other approvals about
// the same logins. It needs cluster level 10.
type SpendApproval struct {
	Hash Digest `json:"hash"` // see [View.ApprovalHash]
}

// key identifies an action when its requester repeats it. The content of an approval can cover the state that has
// changed meanwhile, so the key has the target's name instead, if there is one.
func (a *Approval) key() Digest {
	name := cmp.Or(a.Target.Principal, a.Target.Platform)
	if name != "" || a.Kind == KindSchema {
		return hashOf([]any{a.Kind, a.By, name})
	}
	return hashOf([]any{a.Kind, a.By, a.Content})
}

// requestKey is [Approval.key] for the request for a principal of that name.
func requestKey(name string) Digest { return hashOf(name) }

// asApproval returns r in the form from which its dependencies follow.
func (r *Request) asApproval() *Approval {
	return &Approval{By: r.By, At: r.At, Target: Target{Platform: r.Workload.Platform, Grant: &r.Grant}}
}

// endOutdated ends the approvals and requests whose dependencies a command has changed. old is the view before that command.
func (v *View) endOutdated(old *View) {
	if !v.Features().ApprovalTargets() || len(v.Approvals)+len(v.Requests) == 0 || v.sameAccess(old) {
		return
	}
	v.endApprovals(func(a *Approval) string { return v.outdatedBy(old, a) })
}

// endApprovals removes each approval and request for which reasonFor returns a reason. From level 10 on, it records the reason.
func (v *View) endApprovals(reasonFor func(*Approval) string) {
	var ended []Ended
	v.dropApprovals(func(a *Approval) bool {
		reason := reasonFor(a)
		if reason != "" {
			ended = append(ended, Ended{Hash: v.ApprovalHash(a), Key: a.key(), Reason: reason, Expires: a.Expires})
		}
		return reason != ""
	})
	v.Requests = slices.DeleteFunc(slices.Clone(v.Requests), func(r *Request) bool {
		reason := reasonFor(r.asApproval())
		if reason != "" {
			ended = append(ended, Ended{Hash: v.RequestHash(r), Key: requestKey(r.Name), Reason: reason, Expires: r.Expires})
		}
		return reason != ""
	})
	if v.Features().ApprovalTargets() {
		all := slices.Concat(v.Ended, ended)
		v.Ended = all[max(0, len(all)-maxEnded):]
	}
}

// dropBelowLevel10 is how a command ends approvals that have no target. From level 10 on, [View.endOutdated] does that.
func (v *View) dropBelowLevel10(match func(*Approval) bool) {
	if !v.Features().ApprovalTargets() {
		v.dropApprovals(match)
	}
}

// whyEnded returns why the approval or request with that hash has ended early, or "".
func (v *View) whyEnded(hash Digest) string {
	for _, e := range slices.Backward(v.Ended) {
		if e.Hash == hash {
			return e.Reason
		}
	}
	return ""
}

// takeEnded removes the records with that key, and those that have expired at a time in Unix seconds. It returns the
// reason of the newest unexpired record with the key, or "".
func (v *View) takeEnded(key Digest, at int64) (reason string) {
	v.Ended = slices.DeleteFunc(slices.Clone(v.Ended), func(e Ended) bool {
		if e.Key == key && at < e.Expires {
			reason = e.Reason
		}
		return e.Key == key || at >= e.Expires
	})
	return reason
}

func spendApproval(next *View, cmd *SpendApproval) Result {
	at := next.approvalAt(cmd.Hash)
	if at < 0 {
		return already()
	}
	moved := next.Approvals[at].Target.Logins
	next.Approvals = slices.Delete(slices.Clone(next.Approvals), at, at+1)
	next.endApprovals(func(a *Approval) string {
		if slices.ContainsFunc(a.Target.Logins, func(login Digest) bool { return slices.Contains(moved, login) }) {
			return "the person's login was replaced or taken back"
		}
		return ""
	})
	return Result{}
}
