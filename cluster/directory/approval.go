package directory

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"cloakroom"
)

const (
	// MaxApprovals bounds the approvals of a cluster, both those that are only requested and those already given.
	MaxApprovals = 256
	// MaxApprovalsEach bounds the approvals that one principal has requested.
	MaxApprovalsEach = 32
	// MaxDescriptionBytes bounds the description of an action.
	MaxDescriptionBytes = 32 << 10
	// ApprovedSeconds is how long an approval stays valid after it was given.
	ApprovedSeconds = 24 * 3600
)

// The kinds of the approvals to turn [Settings.Strict] and [Settings.DualControl] off.
const (
	KindLenient        = "strict-off"
	KindDualControlOff = "dual-control-off"
)

// Approval is one principal's request to perform one exact action, and a second
// person's consent to it. It needs cluster level 1.
type Approval struct {
	Kind        string `json:"kind"`
	Description string `json:"description"` // shown to the approver; holds no value, pseudonym or token
	Content     Digest `json:"content"`     // hash of the exact action
	By          string `json:"by"`          // the requester; only this principal may perform the action
	At          int64  `json:"at"`          // unix seconds
	Expires     int64  `json:"expires"`     // unix seconds
	ApprovedBy  string `json:"approved_by,omitempty"`

	// Since cluster level 10. The hash covers neither.
	Target Target `json:"target,omitzero"`
	Seen   Digest `json:"seen,omitzero"` // the [View.DependencyHash] in the view from which Description was made
}

// DecideApproval gives an approval, or rejects it.
type DecideApproval struct {
	Hash   Digest `json:"hash"` // see [View.ApprovalHash]
	By     string `json:"by"`
	At     int64  `json:"at"` // unix seconds
	Reject bool   `json:"reject,omitempty"`
}

// ApprovalHash returns the hash that identifies a. The hash covers everything that the approver
// sees, and does not change when the approval is given.
func (v *View) ApprovalHash(a *Approval) Digest {
	text, err := json.Marshal([]any{"cloakroom/approval/1", v.ClusterID, a.Kind, a.Description, a.Content, a.By, a.At})
	if err != nil {
		panic("directory: an approval that can't be written: " + err.Error())
	}
	return sha256.Sum256(text)
}

// ApprovalLike returns the approval, given or not, that has the kind, content and requester of ask
// and is valid at ask.At. It returns nil if there is none.
func (v *View) ApprovalLike(ask *Approval) *Approval {
	for _, a := range v.Approvals {
		if a.Kind == ask.Kind && a.Content == ask.Content && a.By == ask.By && v.ApprovalValid(a, ask.At) {
			return a
		}
	}
	return nil
}

// ApprovalValid reports whether a is valid at the given time, in Unix seconds. An approval becomes
// invalid when it expires, or when its requester or approver is revoked, suspended or expired.
func (v *View) ApprovalValid(a *Approval, at int64) bool {
	return at < a.Expires && v.mayCall(a.By, at) && (a.ApprovedBy == "" || v.mayCall(a.ApprovedBy, at))
}

// mayCall reports whether name is a live principal whose grant has not expired.
func (v *View) mayCall(name string, at int64) bool {
	p := v.PrincipalNamed(name)
	return p != nil && p.Live() && (p.Grant.Expires == 0 || at < p.Grant.Expires)
}

// askApproval files a request. If an earlier one for that action has ended early, the result's Detail says why.
func askApproval(next *View, ask *Approval) Result {
	switch {
	case !cloakroom.ValidName(ask.Kind) || ask.ApprovedBy != "" || ask.Description == "" || len(ask.Description) > MaxDescriptionBytes:
		return invalid("approval: malformed")
	case ask.At <= 0 || ask.Expires <= ask.At || ask.Expires > ask.At+MaxRequestSeconds:
		return invalid("approval: a request waits for 1 s to 30 days")
	case !next.mayCall(ask.By, ask.At):
		return denied("the asker is not a live principal")
	case next.ApprovalLike(ask) != nil:
		return already()
	case ask.Seen != Digest{} && ask.Seen != next.DependencyHash(ask):
		return conflict("somebody has just changed what this is about: repeat the command")
	case ask.Seen == Digest{} && next.Features().ApprovalTargets(): // the node did not know the level yet
		ask = next.withTarget(ask)
	}
	next.dropApprovals(func(a *Approval) bool { return !next.ApprovalValid(a, ask.At) })
	own := 0
	for _, a := range next.Approvals {
		if a.By == ask.By {
			own++
		}
	}
	if own >= MaxApprovalsEach || len(next.Approvals) >= MaxApprovals {
		return Result{Code: Exhausted, Detail: fmt.Sprintf("a principal can have %d approvals and a cluster %d: remove some with 'cloakroom approvals reject'", MaxApprovalsEach, MaxApprovals)}
	}
	next.Approvals = append(next.Approvals, ask)
	return Result{Detail: next.takeEnded(ask.key(), ask.At)}
}

// approvalAt returns the index of the approval with that hash, or -1.
func (v *View) approvalAt(hash Digest) int {
	return slices.IndexFunc(v.Approvals, func(a *Approval) bool { return v.ApprovalHash(a) == hash })
}

func decideApproval(next *View, cmd *DecideApproval) Result {
	at := next.approvalAt(cmd.Hash)
	if reason := next.whyEnded(cmd.Hash); at < 0 && reason != "" {
		if cmd.Reject {
			return already()
		}
		return notFound("the request has ended, because " + reason + ". Its requester can repeat the command, which prints a new hash")
	}
	if at < 0 || !cmd.Reject && !next.ApprovalValid(next.Approvals[at], cmd.At) {
		return notFound("nothing with that hash waits; 'cloakroom approvals list' shows what does")
	}
	a := *next.Approvals[at]
	switch {
	case a.By == cmd.By && !cmd.Reject:
		return denied("you cannot approve your own request; another principal with the action access must")
	case a.By != cmd.By && !next.Approver(cmd.By, cmd.At):
		return denied("this takes a principal with the action access")
	case cmd.Reject:
		next.Approvals = slices.Delete(slices.Clone(next.Approvals), at, at+1)
		return Result{}
	case a.ApprovedBy != "":
		return already()
	}
	a.ApprovedBy, a.Expires = cmd.By, cmd.At+ApprovedSeconds
	next.Approvals = slices.Clone(next.Approvals)
	next.Approvals[at] = &a
	return Result{}
}

// dropApprovals removes the approvals that match, and reports whether there was one.
func (v *View) dropApprovals(match func(*Approval) bool) bool {
	before := len(v.Approvals)
	v.Approvals = slices.DeleteFunc(slices.Clone(v.Approvals), match)
	return len(v.Approvals) < before
}

// consumeApproval removes the approvals that a second person has given for an action, and reports whether there was one or none
// is needed. The node that proposes the action has already checked the requester and the time.
func (v *View) consumeApproval(kind string, content Digest) bool {
	return v.Settings.SinglePerson ||
		v.dropApprovals(func(a *Approval) bool { return a.Kind == kind && a.Content == content && a.ApprovedBy != "" })
}
