package schema

import (
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
	"cloakroom/node/internal/phone"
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
	Type          fieldtype.Type          `json:"type"`
	Purposes      []string                `json:"purposes"`
	MaxRetention  string                  `json:"max_retention"` // "8760h"; PUT also takes "1y"
	RetentionFrom directory.RetentionFrom `json:"retention_from,omitempty"`
	MaxBytes      int                     `json:"max_bytes,omitempty"`
	Lines         bool                    `json:"lines,omitzero"`
	Retired       bool                    `json:"retired,omitempty"`
	Search        directory.SearchKind    `json:"search,omitempty"`
	Unique        bool                    `json:"unique,omitzero"`
	Compare       *directory.Comparison   `json:"compare,omitempty"` // PUT also takes "none" or ""
	Region        string                  `json:"region,omitempty"`
	Protection    directory.Protection    `json:"protection,omitempty"`
	KDF           kdf.Cost                `json:"kdf,omitzero"`
	Unchecked     bool                    `json:"unchecked,omitzero"` // PUT ignores it
}

// ParseFirst reads the fields of a new cluster's schema, and fills in their defaults.
func ParseFirst(body []byte) ([]directory.Field, error) {
	wire, err := decode(body)
	if err != nil {
		return nil, err
	}
	change, err := wire.changeOf(new(directory.Schema))
	if err != nil {
		return nil, err
	}
	return change.Fields, nil
}

func decode(body []byte) (*schemaJSON, error) {
	var wire schemaJSON
	// Unlike encoding/json, this JSON package matches member names case-sensitively.
	if err := json.Unmarshal(body, &wire, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("read schema: %w", cloakroom.ErrMalformed)
	}
	if wire.Fields == nil { // a forgotten member must not retire every field
		return nil, fmt.Errorf("read schema: no member fields: %w", cloakroom.ErrMalformed)
	}
	return &wire, nil
}

// changeOf returns the command that replaces current with this schema. Every live field names purposes
// and a longest retention: data protection by default (GDPR art. 25).
//
// The command spells out the defaults. The directory has older ones, which it must keep for the commands in its log.
func (wire *schemaJSON) changeOf(current *directory.Schema) (*directory.SetSchema, error) {
	change := &directory.SetSchema{ExpectedEpoch: wire.Epoch}
	var faults cloakroom.Faults
	for i, f := range wire.Fields {
		retention, err := dates.ParseDuration(f.MaxRetention)
		if !f.Retired && (err != nil || retention <= 0) {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "needs max_retention, a duration such as 8760h, 90d or 2y"})
		}
		if err := dates.CheckMinutes(f.MaxRetention); err != nil {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "max_retention: " + err.Error()})
		}
		if !f.Retired && len(f.Purposes) == 0 {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "needs at least one purpose"})
		}
		if f.Region != "" && !f.Retired && !phone.KnownRegion(f.Region) {
			faults = append(faults, cloakroom.Fault{Item: i, Reason: "has an unknown region: want a country's two capital letters, such as DE"})
		}
		old := current.Field([]byte(f.Name))
		if f.Number != 0 {
			old = current.Number(f.Number)
		}
		if old == nil && f.RetentionFrom == "" {
			f.RetentionFrom = directory.LastWrite
		}
		change.Fields = append(change.Fields, directory.Field{
			Number:        f.Number,
			Name:          f.Name,
			Type:          f.Type,
			Purposes:      f.Purposes,
			MaxRetention:  retention,
			RetentionFrom: f.RetentionFrom,
			MaxBytes:      f.MaxBytes,
			Lines:         f.Lines,
			Retired:       f.Retired,
			Search:        f.Search,
			Unique:        f.Unique,
			Compare:       f.comparison(old),
			Region:        f.Region,
			Protection:    f.Protection,
			KDF:           f.KDF,
		})
	}
	if len(faults) > 0 {
		return nil, nameFaults(faults, change)
	}
	return change, nil
}

// comparison returns how f compares values. old is its stored definition, or nil for a new field.
func (f *fieldJSON) comparison(old *directory.Field) directory.Comparison {
	becomesUnique := f.Unique && (old == nil || !old.Unique)
	switch {
	case f.Compare != nil && *f.Compare == "none":
		return ""
	case f.Compare != nil:
		return *f.Compare
	case becomesUnique && f.Type.Allows(fieldtype.Compare):
		return directory.Canonical
	case old != nil:
		return old.Compare
	}
	return ""
}

func schemaText(s *directory.Schema) ([]byte, error) {
	wire := schemaJSON{Epoch: s.Epoch, Fields: make([]fieldJSON, len(s.Fields))}
	for i, f := range s.Fields {
		wire.Fields[i] = fieldJSON{
			Number:        f.Number,
			Name:          f.Name,
			Type:          f.Type,
			Purposes:      f.Purposes,
			MaxRetention:  f.MaxRetention.String(),
			RetentionFrom: f.RetentionFrom,
			MaxBytes:      f.MaxBytes,
			Lines:         f.Lines,
			Retired:       f.Retired,
			Search:        f.Search,
			Unique:        f.Unique,
			Region:        f.Region,
			Protection:    f.Protection,
			KDF:           f.KDF,
			Unchecked:     f.Unchecked,
		}
		if f.Compare != "" {
			wire.Fields[i].Compare = &f.Compare
		}
	}
	return jsonv1.Marshal(wire)
}
