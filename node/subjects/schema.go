package subjects

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-json-experiment/json"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/duration"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// schemaJSON is the schema on the wire.
type schemaJSON struct {
	Epoch  uint32      `json:"epoch"` // PUT: the epoch the change builds on
	Fields []fieldJSON `json:"fields"`
}

// fieldJSON is one field on the wire. PUT may leave the number out: a field of
// that name keeps its own, a new one gets the next.
type fieldJSON struct {
	Number        cloakroom.FieldNumber   `json:"number,omitempty"`
	Name          string                  `json:"name"`
	Type          directory.FieldType     `json:"type"`
	Purposes      []string                `json:"purposes"`
	MaxRetention  string                  `json:"max_retention"` // "8760h"; PUT also takes "1y"
	RetentionFrom directory.RetentionFrom `json:"retention_from,omitempty"`
	MaxBytes      int                     `json:"max_bytes,omitempty"`
	Lines         bool                    `json:"lines,omitzero"`
	Retired       bool                    `json:"retired,omitempty"`
	Search        directory.SearchKind    `json:"search,omitempty"`
	Unique        bool                    `json:"unique,omitzero"`
	Unchecked     bool                    `json:"unchecked,omitzero"` // PUT ignores it
}

// Schema returns every field ever declared.
func (s *Service) Schema(ctx context.Context, req *api.Request) ([]byte, error) {
	if err := s.Permit(ctx, req, policy.SchemaRead); err != nil {
		return nil, err
	}
	return schemaText(req.Caller.(*caller).rules.view.Schema), nil
}

// SetSchema replaces the list of live fields. Omitted fields are retired: they take no more values, but are
// still erased with their subjects. Listing a retired field by its number as live restores it.
//
// It returns once every shard knows the schema and no replica serves an earlier state, so that no node uses
// the old schema afterwards. [cloakroom.ErrOutcomeUnknown] means that the schema may be in force, but may
// not be known everywhere yet.
func (s *Service) SetSchema(ctx context.Context, req *api.Request, body []byte) ([]byte, error) {
	c := req.Caller.(*caller)
	entry, err := s.authorizeAction(req, c, policy.SchemaWrite)
	if err != nil {
		return nil, err
	}
	change, err := parseSchema(body)
	if err == nil {
		err = s.schemaFaults(change)
	}
	if err == nil && slices.ContainsFunc(change.Fields, isUnique) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), countTimeout)
		defer cancel()
		err = s.refuseDuplicates(ctx, change)
	}
	if err != nil {
		return nil, s.refused(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	if err := s.approveSchema(ctx, c, change, func() []string { return describeReach(ctx, s, change) }); err != nil {
		return nil, s.gate.Finish(&entry, err)
	}
	if err = s.applySchema(ctx, change); err == nil && slices.ContainsFunc(change.Fields, isUnchecked) {
		err = s.confirmUnique(ctx)
	}
	if err := s.gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	return schemaText(s.cluster.Directory().Schema), nil
}

// applySchema changes the schema, and waits until every shard knows it.
func (s *Service) applySchema(ctx context.Context, change *directory.SetSchema) error {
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
func (s *Service) schemaFaults(change *directory.SetSchema) error {
	view := s.cluster.Directory()
	if at := slices.IndexFunc(change.Fields, directory.HasLines); at >= 0 && view.Settings.Level == 0 {
		return cloakroom.Faults{{Item: at, Reason: "has lines, which needs level 1: an operator runs 'cloakroom settings set level 1'"}}
	}
	if at := slices.IndexFunc(change.Fields, fromCollection); at >= 0 && view.Settings.Level == 0 {
		return cloakroom.Faults{{Item: at, Reason: "counts from collection, which needs level 1: an operator runs 'cloakroom settings set level 1'"}}
	}
	searched := func(f directory.Field) bool { return f.Search != "" || f.Unique }
	if at := slices.IndexFunc(change.Fields, searched); at >= 0 && view.Settings.Level < 2 {
		return cloakroom.Faults{{Item: at, Reason: "has search or unique, which need level 2: an operator runs 'cloakroom settings set level 2'"}}
	}
	schema := view.Schema
	if schema.Epoch != change.ExpectedEpoch {
		return nil
	}
	faults := schema.Faults(change.Fields)
	if len(faults) == 0 {
		timestampSchema(s, change)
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
		if f.Field == "" && f.Item >= 0 && fieldLike.MatchString(change.Fields[f.Item].Name) {
			faults[i].Field = change.Fields[f.Item].Name
		}
	}
	return faults
}

var errOtherEpoch = api.Because(cloakroom.ErrConflict, "the schema is at another epoch: get it, and build the change on what it says")

// changeSchema proposes the change to the directory and returns the epoch of the new schema. If the directory
// refuses it, the error gives the reason.
func (s *Service) changeSchema(ctx context.Context, change *directory.SetSchema) (uint32, error) {
	timestampSchema(s, change)
	result, err := s.cluster.ProposeDirectory(ctx, &directory.Command{SetSchema: change})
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
func (s *Service) notifyShards(ctx context.Context, epoch uint32) error {
	faults := make([]error, len(s.cluster.Directory().Shards))
	var shards sync.WaitGroup
	for i := range faults {
		shards.Go(func() { faults[i] = s.notifyShard(ctx, cloakroom.ShardID(i), epoch) }) // ends with the shard's answer or ctx
	}
	shards.Wait()
	if err := errors.Join(faults...); err != nil {
		s.log.Warn("schema not known to every shard", "error", err)
		return fmt.Errorf("%w: the schema is in force, not every shard knows it: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	return nil
}

func (s *Service) notifyShard(ctx context.Context, shard cloakroom.ShardID, epoch uint32) error {
	level := []command.Command{{Kind: command.Level, SchemaEpoch: epoch}}
	results, at, err := s.cluster.Propose(ctx, shard, level)
	for errors.Is(err, cloakroom.ErrOutcomeUnknown) && ctx.Err() == nil { // the command is idempotent
		results, at, err = s.cluster.Propose(ctx, shard, level)
	}
	if err == nil {
		err = results[0].Err(command.Level)
	}
	if err != nil {
		return err
	}
	return s.cluster.Settle(ctx, at)
}

// ParseSchema reads the fields of a schema as [Service.SetSchema] does.
func ParseSchema(document []byte) ([]directory.Field, error) {
	change, err := parseSchema(document)
	if err != nil {
		return nil, err
	}
	return change.Fields, nil
}

// parseSchema reads a schema from the wire. Every live field names purposes
// and a longest retention: data protection by default (GDPR art. 25).
func parseSchema(body []byte) (*directory.SetSchema, error) {
	var wire schemaJSON
	// Unlike encoding/json, this JSON package matches member names case-sensitively.
	if err := json.Unmarshal(body, &wire, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("read schema: %w", cloakroom.ErrMalformed)
	}
	if wire.Fields == nil { // a forgotten member must not retire every field
		return nil, fmt.Errorf("read schema: no member fields: %w", cloakroom.ErrMalformed)
	}
	change := &directory.SetSchema{ExpectedEpoch: wire.Epoch}
	var faults cloakroom.Faults
	for i, f := range wire.Fields {
		retention, err := duration.Parse(f.MaxRetention)
		if !f.Retired && (err != nil || retention <= 0) {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "needs max_retention, a duration such as 8760h, 90d or 2y"})
		}
		if !f.Retired && len(f.Purposes) == 0 {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "needs at least one purpose"})
		}
		if f.Type == directory.Sealed {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "type sealed is not served yet"})
		}
		change.Fields = append(change.Fields, directory.Field{
			Number: f.Number, Name: f.Name, Type: f.Type, Purposes: f.Purposes,
			MaxRetention: retention, RetentionFrom: f.RetentionFrom, MaxBytes: f.MaxBytes, Lines: f.Lines, Retired: f.Retired,
			Search: f.Search, Unique: f.Unique,
		})
	}
	if len(faults) > 0 {
		return nil, nameFaults(faults, change)
	}
	return change, nil
}

func schemaText(s *directory.Schema) []byte {
	wire := schemaJSON{Epoch: s.Epoch, Fields: make([]fieldJSON, len(s.Fields))}
	for i, f := range s.Fields {
		wire.Fields[i] = fieldJSON{
			Number: f.Number, Name: f.Name, Type: f.Type, Purposes: f.Purposes,
			MaxRetention: f.MaxRetention.String(), RetentionFrom: f.RetentionFrom, MaxBytes: f.MaxBytes, Lines: f.Lines, Retired: f.Retired,
			Search: f.Search, Unique: f.Unique, Unchecked: f.Unchecked,
		}
	}
	return mustJSON(wire)
}
