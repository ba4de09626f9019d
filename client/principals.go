package client

import (
	"context"
	"net/http"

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
	var a sysapi.Asked
	err := c.postJSON(ctx, "ask for principal", "/v1/sys/principals", grant, &a)
	return Asked{a.Name, []byte(a.Token), a.Hash, a.Expires}, err
}

// GrantChange names the parts of a grant that change.
type GrantChange = sysapi.GrantChange

// UpdateGrant changes the grant of a principal on every node, and returns the changes in words.
// The principal keeps its token. If the grant gets wider and needs a second person, the call
// fails with [cloakroom.ErrApproval] until that person has approved it.
func (c *Client) UpdateGrant(ctx context.Context, name string, change GrantChange) (changes []string, err error) {
	var update sysapi.GrantUpdate
	err = c.postJSON(ctx, "update grant", principalPath(name, "/grant"), change, &update)
	return update.Changes, err
}

// ApprovePrincipal approves a request that somebody else made. It is safe to repeat.
func (c *Client) ApprovePrincipal(ctx context.Context, name, hash string) error {
	return c.postJSON(ctx, "approve principal", principalPath(name, "/approve"), sysapi.ApprovePrincipal{Hash: hash}, nil)
}

// Caller returns the grant of the client's own token. Every valid token may ask, at the operator port.
func (c *Client) Caller(ctx context.Context) (grant Grant, err error) {
	err = c.getJSON(ctx, "read own grant", "/v1/sys/caller", &grant)
	return grant, err
}

// Principals lists the principals, revoked ones included.
func (c *Client) Principals(ctx context.Context) ([]Principal, error) {
	var list struct{ Principals []Principal }
	return list.Principals, c.getJSON(ctx, "list principals", "/v1/sys/principals", &list)
}

// Requests lists the requests for principals that await approval.
func (c *Client) Requests(ctx context.Context) ([]Request, error) {
	var list struct{ Requests []Request }
	return list.Requests, c.getJSON(ctx, "list requests", "/v1/sys/requests", &list)
}

// SuspendPrincipal locks a principal out. Like [Client.RevokePrincipal], it returns once no node
// accepts the principal any more. That takes half a minute if a node does not answer.
func (c *Client) SuspendPrincipal(ctx context.Context, name string) error {
	return c.postIdempotent(ctx, "suspend principal", principalPath(name, "/suspend"))
}

// ResumePrincipal lets a suspended principal in again.
func (c *Client) ResumePrincipal(ctx context.Context, name string) error {
	return c.postIdempotent(ctx, "resume principal", principalPath(name, "/resume"))
}

// RevokePrincipal ends a principal for good, or takes back the request for one.
func (c *Client) RevokePrincipal(ctx context.Context, name string) error {
	return c.postIdempotent(ctx, "revoke principal", principalPath(name, "/revoke"))
}

// postIdempotent sends a POST without a body that is safe to repeat. If the change has been
// made already, the server still waits until it holds on every node.
func (c *Client) postIdempotent(ctx context.Context, verb, path string) error {
	_, err := c.do(ctx, &call{verb: verb, method: http.MethodPost, path: path, repeat: true})
	return err
}

func principalPath(name, rest string) string { return "/v1/sys/principals/" + name + rest }
