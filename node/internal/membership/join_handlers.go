package membership

import (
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
	operator.Handle(mux, sysapi.NodesAdmit, s.handleAdmit)
	operator.Handle(mux, sysapi.JoinTokensList, s.handleListTokens)
	operator.Handle(mux, sysapi.JoinTokensCreate, s.handleCreateTokens)
}

func (s *JoinServer) handleAdmit(ctx context.Context, call *operator.Call, req sysapi.AdmitNode) (sysapi.None, error) {
	if req.Fingerprint == "" {
		return sysapi.None{}, problem.Malformed("fingerprint is missing")
	}
	err := s.Admit(ctx, call.Caller, call.Target, req.Fingerprint)
	return sysapi.None{}, operator.NodeError(err)
}

// handleListTokens returns how long each unused join token is still valid, by the hash of its secret.
func (s *JoinServer) handleListTokens(context.Context, *operator.Call, sysapi.None) (sysapi.UnusedJoinTokens, error) {
	secondsLeft := map[string]int64{}
	now := s.node.Cluster.Now().UnixMilli()
	view := s.node.Cluster.Directory()
	for _, token := range view.JoinTokens {
		if token.Usable(view, now) {
			secondsLeft[hex.EncodeToString(token.Hash[:])] = (token.Expires - now) / 1000
		}
	}
	return sysapi.UnusedJoinTokens{SecondsLeft: secondsLeft}, nil
}

func (s *JoinServer) handleCreateTokens(
	ctx context.Context, call *operator.Call, req sysapi.CreateJoinTokens,
) (list sysapi.JoinTokenList, err error) {
	ttl := defaultJoinTTL
	if req.TTL != "" {
		ttl, err = dates.ParseDuration(req.TTL)
		if err != nil {
			return list, problem.Malformed("ttl must be a time such as 1h")
		}
	}
	if ttl < time.Minute || ttl > maxJoinTTL {
		return list, problem.Malformed("ttl must be from 1m to 168h")
	}
	count := 1
	if req.Count != nil {
		count = *req.Count
	}
	if count < 1 || count > maxJoinTokens {
		return list, problem.Malformed("count must be from 1 to " + strconv.Itoa(maxJoinTokens))
	}
	list.Tokens, err = s.CreateJoinTokens(ctx, call.Caller, ttl, count)
	return list, err
}
