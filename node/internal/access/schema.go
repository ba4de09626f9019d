package access

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// schemaTimeout is how long a request waits for a schema that a shard already knows. The local replica of
// the directory is rarely more than milliseconds behind.
const schemaTimeout = time.Second

// AwaitSchema waits up to schemaTimeout for a schema newer than the one in old. A shard may learn of a
// schema before this node's directory does, because other nodes use the schema as soon as it is committed.
func (a *Control) AwaitSchema(ctx context.Context, old *Rules) {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	step := time.NewTicker(time.Millisecond)
	defer step.Stop()
	for a.cluster.Directory().Schema.Epoch <= old.View.Schema.Epoch {
		select {
		case <-step.C:
		case <-ctx.Done():
			return
		}
	}
}

// schemaProbeTimeout limits the read that asks a shard for its schema epoch.
const schemaProbeTimeout = 250 * time.Millisecond

// SchemaOutdated reports whether err is a schema or purpose error and a schema newer than r's exists. It
// asks only shard 0, because a schema change is acknowledged only after every shard knows it.
func (a *Control) SchemaOutdated(ctx context.Context, r *Rules, err error) bool {
	if !errors.Is(err, cloakroom.ErrSchema) && !errors.Is(err, cloakroom.ErrPurpose) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, schemaProbeTimeout)
	defer cancel()
	var records command.Records
	err = a.cluster.Read(ctx, 0, cloakroom.Lease, cloakroom.Index{}, []cloakroom.RecordToken{{}}, &records)
	return err == nil && records.Schema > r.View.Schema.Epoch
}

// RefreshCaller waits for a schema newer than c's, and returns c under the newest rules.
func (a *Control) RefreshCaller(ctx context.Context, c *Caller) (*Caller, error) {
	a.AwaitSchema(ctx, c.Rules)
	if updated, known := c.Under(a.Rules()); known {
		return updated, nil
	}
	return c, cloakroom.ErrDenied // the bearer token was revoked in the meantime
}

// AwaitEpoch waits for the schema that a change builds on, if this node is one epoch behind. The caller may have
// read that epoch from another node.
func (a *Control) AwaitEpoch(ctx context.Context, epoch uint32) {
	if r := a.Rules(); epoch == r.View.Schema.Epoch+1 {
		a.AwaitSchema(ctx, r)
	}
}
