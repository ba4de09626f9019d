package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

const (
	maxJoinTokens  = 64
	defaultJoinTTL = time.Hour
	maxJoinTTL     = 7 * 24 * time.Hour
)

// Register adds the operator's calls that let a node in.
func (s *JoinServer) Register(mux *operator.Mux) {
	operator.Handle(mux, sysapi.NodesAdmit, func(ctx context.Context, call *operator.Call, req sysapi.AdmitNode) (sysapi.None, error) {
		if req.Fingerprint == "" {
			return sysapi.None{}, problem.Malformed("fingerprint is missing")
		}
		return sysapi.None{}, operator.NodeError(s.Admit(ctx, call.Caller, call.Target, req.Fingerprint))
	})
	operator.Handle(mux, sysapi.JoinTokensList, func(context.Context, *operator.Call, sysapi.None) (sysapi.UnusedJoinTokens, error) {
		left, now := map[string]int64{}, s.node.Cluster.Now().UnixMilli()
		for _, token := range s.node.Cluster.Directory().JoinTokens {
			if token.UsedBy == "" && token.Expires > now {
				left[hex.EncodeToString(token.Hash[:])] = (token.Expires - now) / 1000
			}
		}
		return sysapi.UnusedJoinTokens{SecondsLeft: left}, nil
	})
	operator.Handle(mux, sysapi.JoinTokensCreate, func(ctx context.Context, call *operator.Call, req sysapi.CreateJoinTokens) (list sysapi.JoinTokenList, err error) {
		ttl, count := defaultJoinTTL, *cmp.Or(req.Count, new(1))
		if req.TTL != "" {
			if ttl, err = dates.ParseDuration(req.TTL); err != nil {
				return list, problem.Malformed("ttl must be a time such as 1h")
			}
		}
		if ttl < time.Minute || ttl > maxJoinTTL {
			return list, problem.Malformed("ttl must be from 1m to 168h")
		}
		if count < 1 || count > maxJoinTokens {
			return list, problem.Malformed("count must be from 1 to " + strconv.Itoa(maxJoinTokens))
		}
		list.Tokens, err = s.CreateJoinTokens(ctx, call.Caller, ttl, count)
		return list, err
	})
}
