package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// Schema is the declared fields and their rules.
type Schema struct {
	Epoch  uint32        `json:"epoch"`
	Fields []SchemaField `json:"fields"`
}

// SchemaField is one declared field. Members the server adds later are
// ignored.
type SchemaField struct {
	Number       uint16          `json:"number,omitempty"`
	Name         string          `json:"name"`
	Type         string          `json:"type"` // such as text or email; docs/use/schema.md lists all
	Purposes     []string        `json:"purposes,omitempty"`
	MaxRetention json.RawMessage `json:"max_retention,omitempty"`
	MaxBytes     int             `json:"max_bytes,omitempty"` // 0: the type's own limit
	Lines        bool            `json:"lines,omitzero"`      // a text may hold line breaks
	Retired      bool            `json:"retired,omitempty"`

	// RetentionFrom is "collection" or "last_write". In an answer, empty means "last_write". In a change, empty keeps a
	// stored field's setting, and gives a new field "last_write".
	RetentionFrom string `json:"retention_from,omitempty"`

	// Search is "exact", "partial", or "" if people cannot be found by this field.
	Search string `json:"search,omitempty"`
	// Unique refuses a value that another person has. It implies an exact search.
	Unique bool `json:"unique,omitzero"`
	// Unchecked means that older values of a unique field may have duplicates. The next
	// change of the schema checks them.
	Unchecked bool `json:"unchecked,omitzero"`
	// Compare says which values are equal for Unique and [Search.Equals]. In an answer it is "canonical" or "". In a change,
	// "none" turns it off, and "" keeps the setting, except that a field that becomes unique gets "canonical".
	Compare string `json:"compare,omitempty"`
	// Region is a country such as DE. A phone field with one takes numbers in national form.
	Region string `json:"region,omitempty"`

	// Protection is "slow" or "". It never changes.
	Protection string `json:"protection,omitempty"`
	// KDF is the derivation for the next values of a slow field. The zero value keeps the field's own.
	KDF KDF `json:"kdf,omitzero"`
}

// KDF is a key derivation and its cost. A member that is zero gets its default.
type KDF struct {
	Algorithm string `json:"algorithm,omitempty"` // argon2id or scrypt
	MemoryMiB int    `json:"memory_mib,omitzero"`
	Passes    int    `json:"passes,omitzero"`
}

// Schema reads the schema.
func (c *Client) Schema(ctx context.Context) (Schema, error) {
	raw, err := c.SchemaJSON(ctx)
	if err != nil {
		return Schema{}, err
	}
	var s Schema
	return s, decode("read schema", raw, &s)
}

// SchemaJSON reads the schema as the server wrote it.
func (c *Client) SchemaJSON(ctx context.Context) (json.RawMessage, error) {
	return c.read(ctx, "read schema", "/v1/schema")
}

// SetSchema applies a schema document and returns the resulting schema. If that makes a field unique, the node
// reads every value of the field twice, so set [Config.Progress] for a large cluster.
func (c *Client) SetSchema(ctx context.Context, document json.RawMessage) (json.RawMessage, error) {
	answer, err := c.do(ctx, &call{verb: "apply schema", method: http.MethodPut, path: "/v1/schema", body: document, long: true})
	if err != nil {
		return nil, err
	}
	return answer.body, nil
}

// Status reads the operator's view of the node, a JSON document.
func (c *Client) Status(ctx context.Context) (json.RawMessage, error) {
	return c.read(ctx, "read status", "/v1/sys/status")
}

// Keys reads the public signing keys, present and past, a JSON document.
func (c *Client) Keys(ctx context.Context) (json.RawMessage, error) {
	return c.read(ctx, "read keys", "/v1/keys")
}

// Ready asks whether this node can answer. The error matches
// [cloakroom.ErrSealed] or [cloakroom.ErrStarting] if it can't yet.
func (c *Client) Ready(ctx context.Context) error {
	_, err := c.read(ctx, "ask for readiness", "/readyz")
	return err
}

func (c *Client) read(ctx context.Context, verb, path string) (json.RawMessage, error) {
	answer, err := c.do(ctx, &call{verb: verb, method: http.MethodGet, path: path, repeat: true})
	if err != nil {
		return nil, err
	}
	return answer.body, nil
}
