package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// RecoveryOrder is what custodians give their shares for.
type RecoveryOrder struct {
	Gone []string // nodes that will not come back
	From string   // absolute path of a copied folder on the node's machine; "": none
}

// RecoveryShares is how many custodians have agreed to an order.
type RecoveryShares struct {
	Given     int    `json:"given"`
	Needed    int    `json:"needed"`
	LapsesSec int    `json:"lapses_s"`
	Anew      bool   `json:"anew,omitempty"`   // shares for another order were dropped
	Ticket    string `json:"ticket,omitempty"` // with the last share: it names the recovery
}

// RecoveryProgress is how far a recovery is.
type RecoveryProgress struct {
	State string        `json:"state"` // planning, planned, recovering, recovered or failed
	Plan  *RecoveryPlan `json:"plan,omitempty"`
	Error string        `json:"error,omitempty"`
}

// RecoveryPlan is what a recovery does once it is confirmed.
type RecoveryPlan struct {
	// Alone: the directory goes on from one copy, which knows nothing after Newest.
	Alone    bool        `json:"alone"`
	Newest   time.Time   `json:"newest,omitzero"`
	Shards   []ShardPlan `json:"shards"`
	WaitSec  int         `json:"wait_s"` // until the leases of the missing nodes are over
	Warnings []string    `json:"warnings,omitempty"`
}

// ShardPlan is from what one shard goes on.
type ShardPlan struct {
	Shard  int       `json:"shard"`
	Had    int       `json:"had"`              // subjects, as the directory was last told
	Kept   int       `json:"kept"`             // subjects in the copy
	Node   string    `json:"node,omitempty"`   // that has the copy; "": there is none
	Backup bool      `json:"backup,omitempty"` // the copy is in the folder of the order
	Newest time.Time `json:"newest,omitzero"`  // of the copy
}

// Loss is what a shard has lost, until an operator accepts it.
type Loss struct {
	Shard   int  `json:"shard"`
	Had     int  `json:"had"`     // subjects, as the directory was last told
	Kept    int  `json:"kept"`    // subjects in the copy that it went on from
	Stopped bool `json:"stopped"` // it has no majority, and answers nothing
}

// OrderRecovery gives a node one custodian's share for a recovery. It needs no token.
func (c *Client) OrderRecovery(ctx context.Context, order RecoveryOrder, share []byte) (s RecoveryShares, err error) {
	query := url.Values{"gone": order.Gone}
	if order.From != "" {
		query.Set("from", order.From)
	}
	err = c.giveShare(ctx, &call{verb: "order recovery", path: "/v1/sys/recovery/shares", query: query.Encode()}, share, &s)
	return s, err
}

// FollowRecovery tells how far a recovery is. With confirm a plan that waits is carried out.
func (c *Client) FollowRecovery(ctx context.Context, ticket string, confirm bool) (p RecoveryProgress, err error) {
	err = c.change(ctx, "follow recovery", "/v1/sys/recovery", map[string]any{"ticket": ticket, "confirm": confirm}, &p)
	return p, err
}

// Losses returns what [Client.AcceptLoss] would accept, or why it would refuse.
func (c *Client) Losses(ctx context.Context, shards ...int) ([]Loss, error) {
	return c.losses(ctx, "list losses", http.MethodGet, shards)
}

// AcceptLoss has those shards, or all that have a loss, call missing what they do not know.
// One of which no copy is left begins anew, empty.
func (c *Client) AcceptLoss(ctx context.Context, shards ...int) ([]Loss, error) {
	return c.losses(ctx, "accept loss", http.MethodDelete, shards)
}

func (c *Client) losses(ctx context.Context, verb, method string, shards []int) ([]Loss, error) {
	query := url.Values{}
	for _, shard := range shards {
		query.Add("shard", strconv.Itoa(shard))
	}
	answer, err := c.do(ctx, &call{verb: verb, method: method, path: "/v1/sys/losses", query: query.Encode()})
	if err != nil {
		return nil, err
	}
	var list struct{ Losses []Loss }
	err = decode(verb, answer.body, &list)
	return list.Losses, err
}

// NoteWiped tells the cluster that the disk of a removed node holds nothing any more.
func (c *Client) NoteWiped(ctx context.Context, name string) error {
	_, err := c.do(ctx, &call{verb: "note wiped disk", method: http.MethodDelete, path: nodePath(name, "/files"), repeat: true})
	return err
}
