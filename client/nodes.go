package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"cloakroom/internal/sysapi"
)

// Machine is what a node has on its machine, apart from its data.
type Machine = sysapi.Machine

// Public is the status that a node gives without a token. It holds nothing about
// subjects, only what is needed to recognise and unseal the node.
type Public = sysapi.Public

// UnsealStatus is the progress of an unseal.
type UnsealStatus = sysapi.UnsealStatus

// Node is one node of the cluster, as the node that was asked sees it.
type Node = sysapi.Node

// Drain is the progress of draining a node.
type Drain = sysapi.Drain

// Shortage is the room for replicas that the cluster lacks.
type Shortage = sysapi.Shortage

// AuditHandOver is the progress of copying the audit log of a drained node.
type AuditHandOver = sysapi.AuditHandOver

// PublicStatus returns a node's public status. It needs no token.
func (c *Client) PublicStatus(ctx context.Context) (Public, error) {
	return invoke(ctx, c, sysapi.StatusShow, none)
}

// CA returns the certificate of the cluster's CA in PEM, for use in [Config.CACert].
// It needs no token.
func (c *Client) CA(ctx context.Context) ([]byte, error) {
	answer, err := c.do(ctx, &call{verb: "read CA certificate", method: http.MethodGet, path: "/v1/sys/ca", repeat: true})
	if err != nil {
		return nil, err
	}
	return answer.body, nil
}

// Unseal gives one share to a sealed node. The text is sent as it is.
func (c *Client) Unseal(ctx context.Context, share []byte) (UnsealStatus, error) {
	return invoke(ctx, c, sysapi.NodeUnseal, share)
}

// Nodes lists the nodes of the cluster.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	list, err := invoke(ctx, c, sysapi.NodesList, none)
	return list.Nodes, err
}

// Node returns the node with that name.
func (c *Client) Node(ctx context.Context, name string) (Node, error) {
	return invoke(ctx, c, sysapi.NodesShow.For(name), none)
}

// AdmitNode allows a waiting node to receive the keys. fingerprint must be that node's.
func (c *Client) AdmitNode(ctx context.Context, name, fingerprint string) error {
	return invokeOnly(ctx, c, sysapi.NodesAdmit.For(name), sysapi.AdmitNode{Fingerprint: fingerprint})
}

// DrainNode starts to move replicas off a node, or only leaders with leadersOnly. With cancel
// it ends the drain. It does not wait: [Client.Node] reports the progress.
func (c *Client) DrainNode(ctx context.Context, name string, leadersOnly, cancel bool) error {
	return invokeOnly(ctx, c, sysapi.NodesDrain.For(name), sysapi.DrainNode{LeadersOnly: leadersOnly, Cancel: cancel})
}

// RemoveNode removes a drained node from the cluster for good. With dead, it removes a node
// that will not come back.
func (c *Client) RemoveNode(ctx context.Context, name string, dead bool) error {
	endpoint := sysapi.NodesRemove.For(name)
	if dead {
		endpoint = endpoint.With(url.Values{"dead": {"true"}})
	}
	return invokeOnly(ctx, c, endpoint, none)
}

// SafeToStop asks whether a node can stop without a shard losing its
// majority; if not, reasons say why.
func (c *Client) SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	answer, err := invoke(ctx, c, sysapi.NodesSafeToStop.For(name), none)
	return answer.Safe, answer.Reasons, err
}

// CreateJoinTokens returns count join tokens. Each lets one node join within ttl.
func (c *Client) CreateJoinTokens(ctx context.Context, ttl time.Duration, count int) (tokens [][]byte, err error) {
	answer, err := invoke(ctx, c, sysapi.JoinTokensCreate, sysapi.CreateJoinTokens{TTL: ttl.String(), Count: &count})
	for _, token := range answer.Tokens {
		tokens = append(tokens, []byte(token))
	}
	return tokens, err
}

// UnusedJoinTokens returns for how many seconds each unused join token is still valid. The keys are the SHA-256
// hashes of the tokens' secrets, in hex.
func (c *Client) UnusedJoinTokens(ctx context.Context) (map[string]int64, error) {
	answer, err := invoke(ctx, c, sysapi.JoinTokensList, sysapi.None{})
	return answer.SecondsLeft, err
}
