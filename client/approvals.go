package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Approval is an action that needs a second person. A call that fails with
// [cloakroom.ErrApproval] has filed one. Repeat the call once it is approved.
type Approval = sysapi.Approval

// Approvals lists the actions that wait for a second person or have their approval.
func (c *Client) Approvals(ctx context.Context) ([]Approval, error) {
	var list struct{ Approvals []Approval }
	err := c.getJSON(ctx, "list approvals", "/v1/sys/approvals", &list)
	return list.Approvals, err
}

// Approve lets another principal carry out the action with that hash. It is safe to repeat.
func (c *Client) Approve(ctx context.Context, hash string) error {
	return c.postJSON(ctx, "approve action", "/v1/sys/approvals/approve", sysapi.DecideApproval{Hash: hash}, nil)
}

// Reject removes the action with that hash, approved or not.
func (c *Client) Reject(ctx context.Context, hash string) error {
	return c.postJSON(ctx, "reject action", "/v1/sys/approvals/reject", sysapi.DecideApproval{Hash: hash}, nil)
}

// ConfirmPrincipal allows a principal that was created by a single person to change stored
// people, as far as its grant permits. It needs an [Approval].
func (c *Client) ConfirmPrincipal(ctx context.Context, name string) error {
	return c.postIdempotent(ctx, "confirm principal", principalPath(name, "/confirm"))
}
