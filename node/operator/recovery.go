package operator

import (
	"context"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Recovery restores a cluster after the loss of nodes or disks. caller is the name of a principal.
type Recovery interface {
	// OrderRecovery accepts one share. share is in guarded memory and is wiped after the call.
	OrderRecovery(ctx context.Context, order RecoveryOrder, share []byte) (RecoveryShares, error)
	FollowRecovery(ticket string, confirm bool) (RecoveryProgress, error)
	AcceptLoss(ctx context.Context, caller string, shards []cloakroom.ShardID, confirm bool) ([]Loss, error)
	Wiped(ctx context.Context, node string) error
}

// The states of a recovery.
const (
	Planning   = "planning"
	Planned    = "planned"
	Recovering = "recovering"
	Recovered  = "recovered"
	Failed     = "failed"
)

// A recovery needs no token, because the directory that knows the principals may be lost.
var recoveryRoutes = [...]route{
	{method: "POST", path: "/v1/sys/recovery/shares", name: "order-recovery", change: true, body: true, query: true, serve: (*exchange).orderRecovery},
	{method: "POST", path: "/v1/sys/recovery/recipients", name: "name-recipients", body: true, serve: (*exchange).nameRecipients},
	{method: "POST", path: "/v1/sys/recovery", name: "follow-recovery", body: true, serve: (*exchange).followRecovery},
	{method: "GET", path: "/v1/sys/losses", name: "list-losses", any: []Action{Operate}, query: true, serve: (*exchange).losses},
	{method: "DELETE", path: "/v1/sys/losses", name: "accept-loss", any: []Action{Operate}, change: true, query: true, serve: (*exchange).losses},
	{method: "DELETE", path: "/v1/sys/nodes/{name}/files", name: "note-wiped", any: []Action{Operate}, change: true, serve: (*exchange).wiped},
}

// query parses the URL's query, and refuses any key that is not in keys.
func (x *exchange) query(keys ...string) (url.Values, error) {
	values, err := url.ParseQuery(x.r.URL.RawQuery)
	for key := range values {
		if !slices.Contains(keys, key) {
			err = cloakroom.ErrMalformed
		}
	}
	if err != nil {
		return nil, problem.Malformed("the query takes only " + strings.Join(keys, " and "))
	}
	return values, nil
}

// orderRecovery reads the order from the query, so that the body holds only a share.
func (x *exchange) orderRecovery() (any, error) {
	return x.withShare(func(share []byte) (any, error) {
		query, err := x.query("gone", "from", "accept", "new_keys")
		if err != nil {
			return nil, err
		}
		slices.Sort(query["gone"])
		order := RecoveryOrder{Gone: slices.Compact(query["gone"])}
		if slices.ContainsFunc(order.Gone, func(name string) bool { return !cloakroom.ValidName(name) }) {
			return nil, problem.Malformed("gone must be the name of a node")
		}
		if from := query["from"]; len(from) > 0 {
			order.From = filepath.Clean(from[0])
			if len(from) > 1 || !filepath.IsAbs(order.From) {
				return nil, problem.Malformed("from must be one absolute path on the machine of the node")
			}
		}
		order.AcceptUnknownErasures = query.Has("accept")
		if order.AcceptUnknownErasures && (len(query) > 1 || !slices.Equal(query["accept"], []string{"unknown-erasures"})) {
			return nil, problem.Malformed("accept must be unknown-erasures, and stand alone")
		}
		if query.Has("new_keys") {
			if order.NewKeys, err = x.server.recipientsOf(query.Get("new_keys")); err != nil {
				return nil, err
			}
		}
		return x.server.cfg.Recovery.OrderRecovery(x.ctx, order, share)
	})
}

func (x *exchange) followRecovery() (any, error) {
	var body sysapi.FollowRecovery
	if err := x.decode(&body); err != nil {
		return nil, err
	}
	return x.server.cfg.Recovery.FollowRecovery(body.Ticket, body.Confirm)
}

// losses lists the losses that can be accepted; a DELETE accepts them.
func (x *exchange) losses() (any, error) {
	query, err := x.query("shard")
	if err != nil {
		return nil, err
	}
	var shards []cloakroom.ShardID
	for _, text := range query["shard"] {
		number, err := strconv.Atoi(text)
		if err != nil || number < 0 || number >= cloakroom.MaxShards {
			return nil, problem.Malformed("shard must be the number of a shard")
		}
		shards = append(shards, cloakroom.ShardID(number))
	}
	list, err := x.server.cfg.Recovery.AcceptLoss(x.ctx, x.call.Caller, shards, x.r.Method == http.MethodDelete)
	return map[string][]Loss{"losses": list}, err
}

func (x *exchange) wiped() (any, error) { return nil, x.server.cfg.Recovery.Wiped(x.ctx, x.name) }
