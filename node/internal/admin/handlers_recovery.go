package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"path/filepath"
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// Register adds the operator's calls about recoveries and losses.
func (r *Recoverer) Register(mux *operator.Mux) {
	operator.Handle(mux, sysapi.RecoveryAgree, func(ctx context.Context, call *operator.Call, share sysapi.Share) (sysapi.RecoveryShares, error) {
		order, err := r.orderIn(call)
		if err != nil {
			return sysapi.RecoveryShares{}, err
		}
		return r.OrderRecovery(ctx, order, share)
	})
	operator.Handle(mux, sysapi.RecoveryNameRecipients, func(_ context.Context, _ *operator.Call, req sysapi.Recipients) (sysapi.NamedRecipients, error) {
		r.recipients.Store(&req)
		return sysapi.NamedRecipients{Hash: hashRecipients(&req)}, nil
	})
	operator.Handle(mux, sysapi.RecoveryFollow, func(_ context.Context, _ *operator.Call, req sysapi.FollowRecovery) (sysapi.RecoveryProgress, error) {
		return r.FollowRecovery(req.Ticket, req.Confirm)
	})
	operator.Handle(mux, sysapi.LossesList, func(ctx context.Context, call *operator.Call, _ none) (sysapi.LossList, error) {
		return r.losses(ctx, call, false)
	})
	operator.Handle(mux, sysapi.LossesAccept, func(ctx context.Context, call *operator.Call, _ none) (sysapi.LossList, error) {
		return r.losses(ctx, call, true)
	})
	operator.Handle(mux, sysapi.NodesWiped, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, r.Wiped(ctx, call.Target)
	})
}

// orderIn reads the order of a recovery from the query.
func (r *Recoverer) orderIn(call *operator.Call) (order sysapi.RecoveryOrder, err error) {
	query, err := call.Query("gone", "from", "accept", "new_keys")
	if err != nil {
		return order, err
	}
	order.Gone = slices.Compact(slices.Sorted(slices.Values(query["gone"])))
	if slices.ContainsFunc(order.Gone, func(name string) bool { return !cloakroom.ValidName(name) }) {
		return order, problem.Malformed("gone must be the name of a node")
	}
	if from := query["from"]; len(from) > 0 {
		order.From = filepath.Clean(from[0])
		if len(from) > 1 || !filepath.IsAbs(order.From) {
			return order, problem.Malformed("from must be one absolute path on the machine of the node")
		}
	}
	order.AcceptUnknownErasures = query.Has("accept")
	if order.AcceptUnknownErasures && (len(query) > 1 || !slices.Equal(query["accept"], []string{"unknown-erasures"})) {
		return order, problem.Malformed("accept must be unknown-erasures, and stand alone")
	}
	if query.Has("new_keys") {
		order.NewKeys = r.recipients.Load()
		if order.NewKeys == nil || hashRecipients(order.NewKeys) != query.Get("new_keys") {
			return order, cloakroom.Because(cloakroom.ErrState, "somebody has named other recipients meanwhile: give the share again")
		}
	}
	return order, nil
}

// hashRecipients returns the hash by which a recovery order names recipients. They are too long for its query.
func hashRecipients(recipients *sysapi.Recipients) string {
	text, _ := json.Marshal(recipients) // it has only numbers and strings
	sum := sha256.Sum256(text)          // not secret: public keys
	return hex.EncodeToString(sum[:])
}

// losses lists the losses of the shards in the query, and with confirm accepts them.
func (r *Recoverer) losses(ctx context.Context, call *operator.Call, confirm bool) (list sysapi.LossList, err error) {
	query, err := call.Query("shard")
	if err != nil {
		return list, err
	}
	var shards []cloakroom.ShardID
	for _, text := range query["shard"] {
		number, err := strconv.Atoi(text)
		if err != nil || number < 0 || number >= cloakroom.MaxShards {
			return list, problem.Malformed("shard must be the number of a shard")
		}
		shards = append(shards, cloakroom.ShardID(number))
	}
	list.Losses, err = r.AcceptLoss(ctx, call.Caller, shards, confirm)
	return list, err
}
