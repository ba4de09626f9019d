package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// SchemaPreview says which stored values a schema would end early, retire, or leave with their old expiry.
type SchemaPreview struct {
	Fields    []FieldPreview `json:"fields"`    // the fields whose retention does not apply to stored values yet
	Estimated bool           `json:"estimated"` // the numbers come from a sample

	Longer     []LongerPreview   `json:"longer,omitempty"`     // the fields whose retention it makes longer
	Retired    []RetirePreview   `json:"retired,omitempty"`    // the live fields that it retires
	Restorable []RestorableField `json:"restorable,omitempty"` // retired fields that can still be restored, but that it leaves retired
	Index      IndexPreview      `json:"index,omitzero"`       // zero if the search index does not grow, or the node is too old to say
}

// IndexPreview estimates the record memory that a schema adds to the search index.
type IndexPreview struct {
	Bytes  int64    `json:"bytes"`             // at least so much, on the node with the most replicas
	NoRoom []string `json:"no_room,omitempty"` // the nodes that have too little left
}

// LongerPreview describes a field whose retention a schema makes longer. Stored values keep their expiry until they are
// written again.
type LongerPreview struct {
	Name      string    `json:"name"`
	Purposes  []string  `json:"purposes,omitempty"` // the field's purposes; a renewal reads with one of them
	Kept      int       `json:"kept"`               // values that expire before the new retention would end them
	First     time.Time `json:"first,omitzero"`     // when the first of them expires
	Uncounted bool      `json:"uncounted,omitzero"` // a shard did not answer, so Kept and First are zero
	TTL       string    `json:"ttl,omitempty"`      // if not empty, a write renews a value only with this ttl
}

// RetirePreview describes a field that a schema retires.
type RetirePreview struct {
	Name         string    `json:"name"`
	Stored       int       `json:"stored"`                 // values that have not expired
	RestoreUntil time.Time `json:"restore_until,omitzero"` // zero: it cannot be undone
}

// RestorableField is a retired field. A schema restores it by listing its number without Retired.
type RestorableField struct {
	Name         string    `json:"name"`
	Number       uint16    `json:"number"`
	RestoreUntil time.Time `json:"restore_until"`
	Reused       bool      `json:"reused,omitzero"` // the schema gives its name to another field, so it can no longer be restored
}

// FieldPreview counts the values of one field.
type FieldPreview struct {
	Name      string    `json:"name"`
	From      time.Time `json:"from"`      // when the retention begins to apply to stored values
	Stored    int       `json:"stored"`    // values that have not expired
	Shortened int       `json:"shortened"` // those of them that would expire earlier
	Hidden    int       `json:"hidden"`    // those of Shortened that would expire immediately at From
}

// PreviewSchema checks a document as [Client.SetSchema] does, and counts the stored
// values that it would end early. It changes nothing.
func (c *Client) PreviewSchema(ctx context.Context, document json.RawMessage) (preview SchemaPreview, err error) {
	const verb = "preview schema"
	answer, err := c.do(ctx, &call{verb: verb, method: http.MethodPost, path: "/v1/schema/preview", body: document})
	if err == nil {
		err = decode(verb, answer.body, &preview)
	}
	return preview, err
}
