// Package approval holds an action back until a second person has approved it.
//
// Call [Require] before the action. The first call files a request in the directory and fails with the
// request's hash. A principal with the action access approves that hash. The requester then repeats the same
// call within a day, and Require succeeds. The action's command, or else [Spend], uses the approval up. The package has no state.
package approval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// TTL is how long a request waits for its approval.
const TTL = 7 * 24 * time.Hour

// spendTimeout outlasts an election of the directory's leader.
const spendTimeout = 5 * time.Second

// Cluster gives access to the directory.
type Cluster interface {
	Directory() *directory.View
	ProposeDirectory(ctx context.Context, cmd *directory.Command) (directory.Result, error)
}

// Action is one exact thing that a principal wants to do.
type Action struct {
	Kind string // a name such as "schema"
	By   string // the principal, whose right to the action the caller has checked
	// Content is a hash of every input that determines the action's effect. It must be the same when the
	// requester repeats the call, so it must not depend on the current time.
	Content directory.Digest
	// Description is the text that the approver reads, and may have several lines. The directory keeps the
	// text of the first attempt. It must hold no value, pseudonym or token.
	Description string
	// Target names what the action is about. The approval ends when that changes.
	Target directory.Target
	// View is the view from which Description was made. nil means that the description does not depend on one.
	View *directory.View
}

// request returns the request for a that is filed at the time now.
func (a *Action) request(c Cluster, now time.Time) *directory.Approval {
	ask := &directory.Approval{Kind: a.Kind, Description: a.Description, Content: a.Content,
		By: a.By, At: now.Unix(), Expires: now.Add(TTL).Unix()}
	ask.Target = a.Target
	ask.Seen = cmp.Or(a.View, c.Directory()).DependencyHash(ask)
	return ask
}

// Find returns the action's request in this node's view, approved or not, or nil.
func Find(c Cluster, now time.Time, action Action) *directory.Approval {
	return c.Directory().ApprovalLike(action.request(c, now))
}

// Require returns nil if a second person has approved the action, or if the cluster
// has a single person. Otherwise it files a request and returns
// [cloakroom.ErrApproval] with the next steps.
func Require(ctx context.Context, c Cluster, now time.Time, action Action) error {
	switch {
	case c.Directory().Settings.SinglePerson:
		return nil
	case len(action.Description) > directory.MaxDescriptionBytes:
		return cloakroom.Because(cloakroom.ErrTooLarge, "the change is too long for one approval: make it in several steps")
	}
	ask := action.request(c, now)
	// Always propose, so that this node's view includes every earlier approval or rejection.
	result, err := c.ProposeDirectory(ctx, &directory.Command{AskApproval: ask})
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		return err
	}
	view := c.Directory()
	switch a := view.ApprovalLike(ask); {
	case a == nil:
		return cloakroom.Because(cloakroom.ErrConflict, "somebody has just rejected the request, or changed what it is about")
	case a.ApprovedBy == "":
		return errWaiting(view, a, result.Detail)
	}
	return nil
}

// errWaiting tells the requester of a what to do next. whyEnded says why their earlier request has ended, or is "".
func errWaiting(view *directory.View, a *directory.Approval, whyEnded string) error {
	text := "nothing was done, because a second person must approve this:\n" + a.Description + "\n"
	if whyEnded != "" {
		text += "Your earlier request or approval has ended, because " + whyEnded + ". This is a new request.\n"
	}
	text += fmt.Sprintf("Another person with the action access runs 'cloakroom approvals approve sha256:%x'. Then repeat this within 24 hours", view.ApprovalHash(a))
	return cloakroom.Because(cloakroom.ErrApproval, text)
}

// Spend uses up the approval of an action that has succeeded, even if the caller has left. Call it for an action whose
// own command does not do that. It does nothing if there is no such approval.
func Spend(ctx context.Context, c Cluster, now time.Time, action Action) error {
	a := Find(c, now, action)
	if a == nil {
		return nil
	}
	hash := c.Directory().ApprovalHash(a)
	cmd := &directory.Command{SpendApproval: &directory.SpendApproval{Hash: hash}}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), spendTimeout)
	defer cancel()
	for {
		_, err := c.ProposeDirectory(ctx, cmd) // a refusal means that the approval is gone already
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}
