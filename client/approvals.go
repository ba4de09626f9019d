package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Approval is an action that needs a second person. A call that fails with [cloakroom.ErrApproval] has
// created a request for approval. Repeat the call once it is approved.
type Approval = sysapi.Approval

// Approvals lists the actions that wait for a second person or have their approval.
func (c *Client) Approvals(ctx context.Context) ([]Approval, error) {
	list, err := invoke(ctx, c, sysapi.ApprovalsList, none)
	return list.Approvals, err
}

// Approve lets another principal carry out the action with that hash. It is safe to repeat.
func (c *Client) Approve(ctx context.Context, hash string) error {
	return invokeOnly(ctx, c, sysapi.ApprovalsApprove, sysapi.DecideApproval{Hash: hash})
}

// Reject removes the action with that hash, approved or not.
func (c *Client) Reject(ctx context.Context, hash string) error {
	return invokeOnly(ctx, c, sysapi.ApprovalsReject, sysapi.DecideApproval{Hash: hash})
}

// ConfirmPrincipal allows a principal that was created by a single person to change stored
// people, as far as its grant permits. It needs an [Approval].
func (c *Client) ConfirmPrincipal(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsConfirm.For(name), none)
}
