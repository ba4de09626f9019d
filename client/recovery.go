package client

import (
	"context"
	"net/url"
	"strconv"

	"cloakroom/internal/sysapi"
)

// RecoveryOrder is the recovery that custodians agree to with their shares.
type RecoveryOrder = sysapi.RecoveryOrder

// RecoveryShares counts the custodians who have given their share for one [RecoveryOrder].
type RecoveryShares = sysapi.RecoveryShares

// RecoveryProgress is the state of a recovery.
type RecoveryProgress = sysapi.RecoveryProgress

// RecoveryPlan is what a recovery does once it is confirmed.
type RecoveryPlan = sysapi.RecoveryPlan

// EarlierRestore says that a backup is of a cluster that was itself restored.
type EarlierRestore = sysapi.EarlierRestore

// ShardPlan names the copy from which one shard recovers.
type ShardPlan = sysapi.ShardPlan

// Recipients are the age recipients of new shares and first tokens.
type Recipients = sysapi.Recipients

// NewKeys describes the keys that a recovery puts in force once it is confirmed.
type NewKeys = sysapi.NewKeys

// Delivery is a share or a token, as an age file for one person.
type Delivery = sysapi.Delivery

// Loss is what a shard has lost, until an operator accepts it.
type Loss = sysapi.Loss

// OrderRecovery gives a node one custodian's share for a recovery. It needs no token.
func (c *Client) OrderRecovery(ctx context.Context, order RecoveryOrder, share []byte) (s RecoveryShares, err error) {
	query := url.Values{"gone": order.Gone}
	if order.From != "" {
		query.Set("from", order.From)
	}
	if order.AcceptUnknownErasures {
		query.Set("accept", "unknown-erasures")
	}
	if order.NewKeys != nil {
		named, err := invoke(ctx, c, sysapi.RecoveryNameRecipients, *order.NewKeys)
		if err != nil {
			return s, err
		}
		query.Set("new_keys", named.Hash)
	}
	return invoke(ctx, c, sysapi.RecoveryAgree.With(query), share)
}

// FollowRecovery returns the progress of a recovery. With confirm, it carries out the waiting plan.
func (c *Client) FollowRecovery(ctx context.Context, ticket string, confirm bool) (RecoveryProgress, error) {
	return invoke(ctx, c, sysapi.RecoveryFollow, sysapi.FollowRecovery{Ticket: ticket, Confirm: confirm})
}

// Losses returns the losses that [Client.AcceptLoss] would accept, or the error that it would return.
func (c *Client) Losses(ctx context.Context, shards ...int) ([]Loss, error) {
	list, err := invoke(ctx, c, sysapi.LossesList.With(shardQuery(shards)), none)
	return list.Losses, err
}

// AcceptLoss accepts the data loss of those shards, or of all shards if none is given. The shards
// then report unknown subjects as missing. A shard of which no copy is left starts over, empty.
func (c *Client) AcceptLoss(ctx context.Context, shards ...int) ([]Loss, error) {
	list, err := invoke(ctx, c, sysapi.LossesAccept.With(shardQuery(shards)), none)
	return list.Losses, err
}

func shardQuery(shards []int) url.Values {
	query := url.Values{}
	for _, shard := range shards {
		query.Add("shard", strconv.Itoa(shard))
	}
	return query
}

// NoteWiped tells the cluster that the disk of a removed node holds nothing any more.
func (c *Client) NoteWiped(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.NodesWiped.For(name), none)
}
