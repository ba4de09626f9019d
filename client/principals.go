package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Grant is a principal's name and what it may do.
type Grant = sysapi.Grant

// Principal is a present or former principal.
type Principal = sysapi.Principal

// Request is a grant that waits for approval.
type Request = sysapi.Request

// Asked is the result of [Client.CreatePrincipal]. If the request awaits approval, Hash is set,
// and a second person must approve that hash before Expires. Otherwise the principal exists, and
// Token is its token unless the request named a token hash.
type Asked struct {
	Name    string
	Token   []byte
	Hash    string
	Expires string // RFC 3339
}

// CreatePrincipal requests a new principal. The request may need a second person's approval.
func (c *Client) CreatePrincipal(ctx context.Context, grant Grant) (Asked, error) {
	a, err := invoke(ctx, c, sysapi.PrincipalsCreate, grant)
	return Asked{a.Name, []byte(a.Token), a.Hash, a.Expires}, err
}

// GrantChange names the parts of a grant that change.
type GrantChange = sysapi.GrantChange

// UpdateGrant changes the grant of a principal on every node, and returns the changes in words.
// The principal keeps its token. If the grant gets wider and needs a second person, the call
// fails with [cloakroom.ErrApproval] until that person has approved it.
func (c *Client) UpdateGrant(ctx context.Context, name string, change GrantChange) (changes []string, err error) {
	update, err := invoke(ctx, c, sysapi.PrincipalsUpdate.For(name), change)
	return update.Changes, err
}

// ApprovePrincipal approves a request that somebody else made. It is safe to repeat.
func (c *Client) ApprovePrincipal(ctx context.Context, name, hash string) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsApprove.For(name), sysapi.ApprovePrincipal{Hash: hash})
}

// Caller returns the grant of the client's own token. Every valid token may ask, at the operator port.
func (c *Client) Caller(ctx context.Context) (Grant, error) {
	return invoke(ctx, c, sysapi.CallerShow, none)
}

// Principals lists the principals, revoked ones included.
func (c *Client) Principals(ctx context.Context) ([]Principal, error) {
	list, err := invoke(ctx, c, sysapi.PrincipalsList, none)
	return list.Principals, err
}

// Requests lists the requests for principals that await approval.
func (c *Client) Requests(ctx context.Context) ([]Request, error) {
	list, err := invoke(ctx, c, sysapi.RequestsList, none)
	return list.Requests, err
}

// SuspendPrincipal locks a principal out. Like [Client.RevokePrincipal], it returns once no node
// accepts the principal any more. That takes half a minute if a node does not answer.
func (c *Client) SuspendPrincipal(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsSuspend.For(name), none)
}

// ResumePrincipal lets a suspended principal in again.
func (c *Client) ResumePrincipal(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsResume.For(name), none)
}

// RevokePrincipal ends a principal for good, or takes back the request for one.
func (c *Client) RevokePrincipal(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsRevoke.For(name), none)
}
