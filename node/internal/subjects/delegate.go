package subjects

import (
	"context"
	"crypto/sha256"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
)

// Authenticate returns the live principal that owns a bearer token.
func (s *Service) Authenticate(token []byte, from string) (*access.Caller, error) {
	return s.access.Authenticate(token, from)
}

// CredentialOf returns the credential of the bearer token with that SHA-256.
func (s *Service) CredentialOf(tokenHash [sha256.Size]byte) directory.Digest {
	return s.access.CredentialOf(tokenHash)
}

// Permit authorizes and audits a request that only reports state.
func (s *Service) Permit(ctx context.Context, req *api.Request, action actions.Action) error {
	return s.access.Permit(ctx, req.NewEntry(string(action)), req.Caller, action)
}

// LookUpToken returns the caller's principal and what its token may do.
func (s *Service) LookUpToken(ctx context.Context, req *api.Request) ([]byte, error) {
	info, err := s.access.LookUpToken(ctx, req.NewEntry("token-lookup"), req.Caller)
	if err != nil {
		return nil, err
	}
	return mustJSON(info), nil
}

// Schema returns every field ever declared.
func (s *Service) Schema(ctx context.Context, req *api.Request) ([]byte, error) {
	return s.schema.Get(ctx, req)
}

// SetSchema replaces the list of live fields.
func (s *Service) SetSchema(ctx context.Context, req *api.Request, body []byte) ([]byte, error) {
	return s.schema.Set(ctx, req, body)
}

// PreviewSchema reports how many stored values a schema would expire early or retire.
func (s *Service) PreviewSchema(ctx context.Context, req *api.Request, body []byte) ([]byte, error) {
	return s.schema.Preview(ctx, req, body)
}

// Warm derives the ciphers of all declared fields in advance, so that no request has to wait for that.
func (s *Service) Warm() error { return s.schema.Warm() }

// ServeSearch answers the search of another node.
func (s *Service) ServeSearch(ctx context.Context, body []byte) ([]byte, error) {
	return s.searcher.ServeSearch(ctx, body)
}

// UpdateIndex keeps the search index up to date until ctx ends.
func (s *Service) UpdateIndex(ctx context.Context) { s.searcher.UpdateIndex(ctx) }

// SearchStatus returns the size and build progress of this node's search index.
func (s *Service) SearchStatus() sysapi.SearchStatus { return s.searcher.SearchStatus() }

// UnindexedShards returns the shards with a replica on this node whose search index is not complete.
func (s *Service) UnindexedShards() []cloakroom.ShardID { return s.searcher.UnindexedShards() }

// CountExpiring runs the background counts whose results [Service.Expiring] returns, until ctx ends.
func (s *Service) CountExpiring(ctx context.Context) { s.expiring.Run(ctx) }

// Expiring says how many values expire soon. It waits up to timeout for a new count.
func (s *Service) Expiring(timeout time.Duration) *sysapi.Expiring { return s.expiring.Latest(timeout) }

// SlowStats returns how many derivations for slow fields are waiting and were run, and how many requests the
// queue has refused.
func (s *Service) SlowStats() (waiting int, derived, refused uint64) {
	stats := s.slow.Stats()
	return stats.Waiting, stats.Derived, stats.Refused
}
