// Package schema serves the requests that read, preview and change the schema. [Manager] authorizes and audits them.
package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem/keyring"
)

// Manager serves the requests about the schema. It is safe for concurrent use.
type Manager struct {
	Cluster  *cluster.Cluster
	Keys     *keyring.Keyring
	Access   *access.Control
	Gate     *gate.Gate
	Store    *store.Store
	Searcher *scan.Searcher
	Logger   *slog.Logger
	Now      func() time.Time
	Uptime   func() time.Duration

	SpareHeap func() int // the bytes that [Manager.Sharers] may take now; nil for no bound

	progress atomic.Pointer[sysapi.Progress]
}

// Get returns every field ever declared.
func (s *Manager) Get(ctx context.Context, req *api.Request) ([]byte, error) {
	if err := s.Access.Permit(ctx, req.NewEntry(string(actions.SchemaRead)), req.Caller, actions.SchemaRead); err != nil {
		return nil, err
	}
	return schemaText(req.Caller.Rules.View.Schema)
}

// Set replaces the list of live fields. Omitted fields are retired: they take no more values, but are
// still erased with their subjects. Listing a retired field by its number as live restores it.
//
// It returns once every shard knows the schema and no replica serves an earlier state, so that no node uses
// the old schema afterwards. [cloakroom.ErrOutcomeUnknown] means that the schema may be in force, but may
// not be known everywhere yet.
func (s *Manager) Set(ctx context.Context, req *api.Request, body []byte) ([]byte, error) {
	c := req.Caller
	entry := req.NewEntry(string(actions.SchemaWrite))
	if err := s.Access.AuthorizeAction(&entry, c, actions.SchemaWrite); err != nil {
		return nil, err
	}
	change, err := s.parse(ctx, body)
	var compared []cloakroom.FieldNumber
	if err == nil && slices.ContainsFunc(change.Fields, isUnique) {
		ctx = context.WithoutCancel(ctx) // a count may outlast the request's time, so each step has its own limit
		compared, err = s.refuseDuplicates(ctx, c, change)
	}
	if err != nil {
		return nil, s.Access.Refuse(entry, err)
	}
	step, cancel := context.WithTimeout(ctx, api.DefaultRequestTime)
	defer cancel()
	if err := s.Gate.Intent(step, &entry); err != nil {
		return nil, err
	}
	if err := s.approveSchema(step, c, change); err != nil {
		return nil, s.Gate.Finish(&entry, err)
	}
	if err = s.applySchema(ctx, change); err == nil && slices.ContainsFunc(change.Fields, isUnchecked) {
		err = s.confirmUnique(ctx, c)
	}
	if err == nil {
		err = s.reportDuplicates(ctx, c, compared)
	}
	if err := s.Gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	return schemaText(s.Cluster.Directory().Schema)
}

// parse returns the valid change that body asks for. The defaults depend on the schema that the change builds on, so a node
// that lacks that schema refuses the change.
func (s *Manager) parse(ctx context.Context, body []byte) (*directory.SetSchema, error) {
	wire, err := decode(body)
	if err != nil {
		return nil, err
	}
	s.Access.AwaitEpoch(ctx, wire.Epoch)
	current := s.Cluster.Directory().Schema
	change, err := wire.changeOf(current)
	if err != nil {
		return nil, err
	}
	if err := s.schemaFaults(change); err != nil {
		return nil, err
	}
	if current.Epoch < wire.Epoch {
		return nil, errOtherEpoch
	}
	return change, nil
}

// applySchema changes the schema, and waits until every shard knows it.
func (s *Manager) applySchema(ctx context.Context, change *directory.SetSchema) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	epoch, err := s.changeSchema(ctx, change)
	if err == nil {
		err = s.Warm()
	}
	if err == nil {
		err = s.notifyShards(ctx, epoch)
	}
	return err
}

// schemaFaults validates a change and returns [cloakroom.Faults]. It checks only the cluster level if this
// node is not at the epoch that the change builds on.
func (s *Manager) schemaFaults(change *directory.SetSchema) error {
	view := s.Cluster.Directory()
	for at, f := range change.Fields {
		if level := f.Type.Level(); level > view.Settings.Level {
			reason := fmt.Sprintf("has the type %s, which needs level %d: an operator runs 'cloakroom settings set level %[2]d'", f.Type, level)
			return cloakroom.Faults{{Item: at, Reason: reason}}
		}
	}
	schema := view.Schema
	if schema.Epoch != change.ExpectedEpoch {
		return nil
	}
	faults := schema.Faults(change.Fields)
	if len(faults) == 0 {
		s.timestamp(change)
		faults = schema.LateRestores(change)
	}
	return nameFaults(faults, change)
}

// nameFaults adds the names of new fields to their faults. It returns nil if there are none.
func nameFaults(faults cloakroom.Faults, change *directory.SetSchema) error {
	if len(faults) == 0 {
		return nil
	}
	for i, f := range faults {
		if f.Field == "" && f.Item >= 0 && access.FieldLike.MatchString(change.Fields[f.Item].Name) {
			faults[i].Field = change.Fields[f.Item].Name
		}
	}
	return faults
}

var errOtherEpoch = cloakroom.Because(cloakroom.ErrConflict, "the schema is at another epoch: get it, and build the change on what it says")

// changeSchema proposes the change to the directory and returns the epoch of the new schema. If the directory
// refuses it, the error gives the reason.
func (s *Manager) changeSchema(ctx context.Context, change *directory.SetSchema) (uint32, error) {
	s.timestamp(change)
	result, err := s.Cluster.ProposeDirectory(ctx, &directory.Command{SetSchema: change})
	if err != nil {
		return 0, err
	}
	switch result.Code {
	case directory.Conflict:
		err = errOtherEpoch
	case directory.Invalid:
		if err = s.schemaFaults(change); err == nil {
			err = result.Err()
		}
	default:
		err = result.Err()
	}
	return result.SchemaEpoch, err
}

// notifyShards sends the schema epoch to every shard, and waits until no replica serves an earlier state.
func (s *Manager) notifyShards(ctx context.Context, epoch uint32) error {
	faults := make([]error, len(s.Cluster.Directory().Shards))
	var shards sync.WaitGroup
	for i := range faults {
		shards.Go(func() { faults[i] = s.notifyShard(ctx, cloakroom.ShardID(i), epoch) }) // ends with the shard's answer or ctx
	}
	shards.Wait()
	if err := errors.Join(faults...); err != nil {
		s.Logger.Warn("schema not known to every shard", "error", err)
		return fmt.Errorf("%w: the schema is in force, not every shard knows it: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	return nil
}

func (s *Manager) notifyShard(ctx context.Context, shard cloakroom.ShardID, epoch uint32) error {
	level := []command.Command{{Kind: command.Level, SchemaEpoch: epoch}}
	results, at, err := s.Cluster.Propose(ctx, shard, level)
	for errors.Is(err, cloakroom.ErrOutcomeUnknown) && ctx.Err() == nil { // the command is idempotent
		results, at, err = s.Cluster.Propose(ctx, shard, level)
	}
	if err == nil {
		err = results[0].Err(command.Level)
	}
	if err != nil {
		return err
	}
	return s.Cluster.Settle(ctx, at)
}

// timestamp sets the times of a schema change.
func (s *Manager) timestamp(change *directory.SetSchema) {
	view := s.Cluster.Directory()
	var agreed uint64 // the latest shard time, which follows the clocks of a majority; 0 if this node knows none
	for _, shard := range view.Shards {
		agreed = max(agreed, s.Cluster.ReadTime(shard.ID))
	}
	change.Clock = dates.UnixAfter(s.Now(), 0)
	change.At = cmp.Or(uint32(agreed/1000), change.Clock)
}

// approveSchema returns an error if the change needs an approval that it lacks. The directory checks this
// again.
func (s *Manager) approveSchema(ctx context.Context, c *access.Caller, change *directory.SetSchema) error {
	view := s.Cluster.Directory()
	lines, content := view.Review(change)
	if len(lines) == 0 {
		return nil
	}
	return approval.Require(ctx, s.Cluster, s.Cluster.LatestNow(), approval.Action{
		Kind:        directory.KindSchema,
		By:          c.Principal,
		Content:     content,
		Description: strings.Join(append(lines, s.describeReach(ctx, change)...), "\n"),
		Target:      view.SchemaTarget(change),
		View:        view,
	})
}

// Warm derives the ciphers of all declared fields in advance, so that no request has to wait for that.
func (s *Manager) Warm() error {
	if err := s.Keys.MakeTokenCiphers(append(s.Access.Rules().Declared, cloakroom.SubjectField)...); err != nil {
		return fmt.Errorf("make token keys: %w", err)
	}
	return nil
}
