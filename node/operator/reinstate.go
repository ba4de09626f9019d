package operator

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Reinstater lets custodians bring an approver back with their shares.
type Reinstater interface {
	// Reinstate accepts one share. share is in guarded memory and is wiped after the call.
	Reinstate(ctx context.Context, request sysapi.Reinstatement, share []byte) (sysapi.ReinstateStatus, error)
}

// The call takes no token, because every principal that could make it may be suspended.
var reinstateRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/principals/{name}/reinstate",
		name:   "reinstate-share",
		change: true,
		body:   true,
		query:  true,
		serve:  (*exchange).reinstate,
	},
}

// reinstate reads the request from the query, so that the body holds only a share.
func (x *exchange) reinstate() (any, error) {
	return x.withShare(func(share []byte) (any, error) {
		query, err := x.query("token_hash", "revoke")
		if err != nil {
			return nil, err
		}
		revoke := slices.Compact(slices.Sorted(slices.Values(query["revoke"])))
		if len(query["token_hash"]) > 1 || slices.ContainsFunc(revoke, func(name string) bool { return !cloakroom.ValidName(name) }) {
			return nil, problem.Malformed("give token_hash at most once, and in revoke the name of a principal")
		}
		request := sysapi.Reinstatement{Name: x.name, TokenHash: query.Get("token_hash"), Revoke: revoke}
		return answerOf(x.server.cfg.Reinstater.Reinstate(x.ctx, request, share))
	})
}
