package admin

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/stage"
	"cloakroom/node/operator"
)

// Seals is the [Authorizer] for orders to seal, which need no majority. It authorizes callers by this node's newest view, however old.
type Seals struct{ *Authorizer }

// Authenticate returns the name of the principal that owns the bearer token.
func (s Seals) Authenticate(token []byte, from string) (string, error) {
	name, err := s.Authorizer.Authenticate(token, from)
	if err != nil && s.cfg.Stage.Get() == stage.Starting && !s.founding() {
		return s.authenticateFromDisk(token)
	}
	return name, err
}

// Allow checks the call against the caller's grant.
func (s Seals) Allow(call *operator.Call) error { return s.granted(call, s.cfg.Cluster.Known()) }

// Seal wipes the keys on all nodes that this one reaches. This node wipes its own when ctx ends.
func (s Seals) Seal(ctx context.Context, caller string, destroyData bool) (*sysapi.Seal, error) {
	switch {
	case s.cfg.Folder == nil:
		return nil, cloakroom.Because(cloakroom.ErrState, "this node keeps nothing on disk, so nobody could unseal it: stop it instead")
	case s.cfg.Cluster.Known().Settings.RecoveryMode != directory.Continuous && !destroyData:
		return nil, cloakroom.Because(cloakroom.ErrState, "recovery.mode is none, so a seal destroys all stored data that no backup has. If you want that, add --destroy-data")
	}
	return s.cfg.Sealer.Seal(ctx, caller)
}
