// Package approval holds an action back until a second person has approved it.
//
// Call [Require] before the action. The first call files a request in the directory and fails with the
// request's hash. A principal with the action access approves that hash. The requester then repeats the same
// call within a day, and Require succeeds. The package has no state.
package approval

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/feature"
)

// TTL is how long a request waits for its approval.
const TTL = 7 * 24 * time.Hour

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
}

// Require returns nil if a second person has approved the action, or if the cluster
// has a single person. Otherwise it files a request and returns
// [cloakroom.ErrApproval] with the next steps. At cluster level 0 it returns [cloakroom.ErrState].
func Require(ctx context.Context, c Cluster, now time.Time, action Action) error {
	switch settings := c.Directory().Settings; {
	case settings.SinglePerson:
		return nil
	case !feature.Level(settings.Level).Approvals():
		return cloakroom.Because(cloakroom.ErrState, "this needs a second person's approval, and approvals need level 1: update every node, then run 'cloakroom settings set level 1'")
	case len(action.Description) > directory.MaxDescriptionBytes:
		return cloakroom.Because(cloakroom.ErrTooLarge, "the change is too long for one approval: make it in several steps")
	}
	ask := &directory.Approval{Kind: action.Kind, Description: action.Description, Content: action.Content,
		By: action.By, At: now.Unix(), Expires: now.Add(TTL).Unix()}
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
		return cloakroom.Because(cloakroom.ErrConflict, "somebody has just rejected the request")
	case a.ApprovedBy == "":
		return cloakroom.Because(cloakroom.ErrApproval, fmt.Sprintf(
			"nothing was done, because a second person must approve this:\n%s\nAnother person with the action access runs 'cloakroom approvals approve sha256:%x'. Then repeat this within 24 hours", a.Description, view.ApprovalHash(a)))
	}
	return nil
}
