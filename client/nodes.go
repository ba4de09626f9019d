package client

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"cloakroom/internal/sysapi"
)

// Public is the status that a node gives without a token. It holds nothing about
// subjects, only what is needed to recognise and unseal the node.
type Public = sysapi.Public

// UnsealStatus is the progress of an unseal.
type UnsealStatus = sysapi.UnsealStatus

// Node is one node of the cluster, as the node that was asked sees it.
type Node = sysapi.Node

// Drain is the progress of draining a node.
type Drain = sysapi.Drain

// PublicStatus returns a node's public status. It needs no token.
func (c *Client) PublicStatus(ctx context.Context) (Public, error) {
	var p Public
	return p, c.getJSON(ctx, "read status", "/v1/sys/status", &p)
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
	var s UnsealStatus
	err := c.giveShare(ctx, &call{verb: "unseal", path: "/v1/sys/unseal"}, share, &s)
	return s, err
}

// giveShare posts a share, and keeps no copy of it.
func (c *Client) giveShare(ctx context.Context, to *call, share []byte, into any) error {
	to.method, to.body = http.MethodPost, slices.Concat([]byte(`{"share":"`), share, []byte(`"}`))
	defer clear(to.body)
	answer, err := c.do(ctx, to)
	if err != nil {
		return err
	}
	return decode(to.verb, answer.body, into)
}

// Nodes lists the nodes of the cluster.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	var list struct{ Nodes []Node }
	return list.Nodes, c.getJSON(ctx, "list nodes", "/v1/sys/nodes", &list)
}

// Node returns the node with that name.
func (c *Client) Node(ctx context.Context, name string) (Node, error) {
	var n Node
	return n, c.getJSON(ctx, "read node", nodePath(name, ""), &n)
}

// AdmitNode allows a waiting node to receive the keys. fingerprint must be that node's.
func (c *Client) AdmitNode(ctx context.Context, name, fingerprint string) error {
	return c.postJSON(ctx, "admit node", nodePath(name, "/admit"), sysapi.AdmitNode{Fingerprint: fingerprint}, nil)
}

// DrainNode starts to move replicas off a node, or only leaders with leadersOnly. With cancel
// it ends the drain. It does not wait: [Client.Node] reports the progress.
func (c *Client) DrainNode(ctx context.Context, name string, leadersOnly, cancel bool) error {
	body := sysapi.DrainNode{LeadersOnly: leadersOnly, Cancel: cancel}
	return c.postJSON(ctx, "drain node", nodePath(name, "/drain"), body, nil)
}

// RemoveNode removes a drained node from the cluster for good. With dead, it removes a node
// that will not come back.
func (c *Client) RemoveNode(ctx context.Context, name string, dead bool) error {
	query := ""
	if dead {
		query = "dead=true"
	}
	_, err := c.do(ctx, &call{verb: "remove node", method: http.MethodDelete, path: nodePath(name, ""), query: query})
	return err
}

// SafeToStop asks whether a node can stop without a shard losing its
// majority; if not, reasons say why.
func (c *Client) SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	var answer sysapi.SafeToStop
	err = c.getJSON(ctx, "ask whether the node is safe to stop", nodePath(name, "/safe-to-stop"), &answer)
	return answer.Safe, answer.Reasons, err
}

// CreateJoinTokens returns count join tokens. Each lets one node join within ttl.
func (c *Client) CreateJoinTokens(ctx context.Context, ttl time.Duration, count int) (tokens [][]byte, err error) {
	var answer struct{ Tokens []string }
	body := sysapi.CreateJoinTokens{TTL: ttl.String(), Count: count}
	if err := c.postJSON(ctx, "create join tokens", "/v1/sys/join-tokens", body, &answer); err != nil {
		return nil, err
	}
	for _, token := range answer.Tokens {
		tokens = append(tokens, []byte(token))
	}
	return tokens, nil
}

func nodePath(name, rest string) string { return "/v1/sys/nodes/" + name + rest }

// getJSON fetches the document at path and decodes it.
func (c *Client) getJSON(ctx context.Context, verb, path string, into any) error {
	raw, err := c.read(ctx, verb, path)
	if err != nil {
		return err
	}
	return decode(verb, raw, into)
}

// postJSON posts body as JSON, and decodes the answer unless into is nil.
func (c *Client) postJSON(ctx context.Context, verb, path string, body, into any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	answer, err := c.do(ctx, &call{verb: verb, method: http.MethodPost, path: path, body: text})
	if err != nil || into == nil {
		return err
	}
	return decode(verb, answer.body, into)
}
