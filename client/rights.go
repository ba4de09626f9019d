package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"cloakroom"
)

// AnyPurpose names all purposes in a restriction or an objection.
const AnyPurpose = "*"

// Flags are a person's restrictions, objections and legal hold.
type Flags struct {
	Restrictions map[string]time.Time `json:"restrictions"` // purpose → since when
	Objections   map[string]time.Time `json:"objections"`
	Hold         bool                 `json:"hold"`
	HoldSince    time.Time            `json:"hold_since,omitzero"`
	EraseAt      time.Time            `json:"erase_at,omitzero"` // of a scheduled erasure
}

// FlagChange places (true) or lifts (false) flags. Flags that it does not name stay.
type FlagChange struct {
	Restrictions map[string]bool `json:"restrictions,omitempty"` // by purpose
	Objections   map[string]bool `json:"objections,omitempty"`
	Hold         *bool           `json:"hold,omitempty"`
}

// Flags reads a person's flags. It needs the action "rights".
func (c *Client) Flags(ctx context.Context, id cloakroom.Pseudonym) (flags Flags, err error) {
	err = c.doInto(ctx, &call{verb: "read flags", method: http.MethodGet, path: subjectPath(id) + "/flags", repeat: true}, &flags)
	return flags, err
}

// SetFlags changes a person's flags and returns all of them. When it returns, they are in effect on every
// node. It needs the action "rights". Calling it again is safe.
func (c *Client) SetFlags(ctx context.Context, id cloakroom.Pseudonym, change FlagChange) (flags Flags, err error) {
	body, err := encode(change)
	if err != nil {
		return flags, err
	}
	defer c.invalidate(id)
	err = c.doInto(ctx, &call{verb: "set flags", method: http.MethodPatch, path: subjectPath(id) + "/flags", body: body, repeat: true}, &flags)
	return flags, err
}

// Erasure says what [Client.EraseWith] erases.
type Erasure struct {
	// Fields are the fields to erase. If it is nil, the whole person is erased.
	Fields []string
	// BlockSource also blocks the person's sources: upserts then get [cloakroom.ErrBlocked].
	BlockSource bool
	Purpose     string // "" sends none
}

// EraseWith is [Client.Erase] with options. Under a legal hold it returns [cloakroom.ErrHeld].
func (c *Client) EraseWith(ctx context.Context, id cloakroom.Pseudonym, e Erasure) (receipt json.RawMessage, err error) {
	erase := &call{verb: "erase subject", method: http.MethodDelete, path: subjectPath(id), repeat: true,
		header: [][2]string{{"Cloakroom-Purpose", e.Purpose}}}
	switch {
	case e.Fields != nil && e.BlockSource:
		return nil, fmt.Errorf("erase fields: only the erasure of a whole person blocks sources: %w", cloakroom.ErrMalformed)
	case e.Fields != nil:
		erase.verb, erase.path = "erase fields", erase.path+"/fields"
		if erase.query, err = fieldsQuery(e.Fields); err != nil {
			return nil, fmt.Errorf("erase fields: %w", err)
		}
	case e.BlockSource:
		erase.query = "block_source=true"
	}
	answer, err := c.do(ctx, erase)
	c.invalidate(id) // also after an error, since the erasure may have happened
	if err != nil {
		return nil, err
	}
	return answer.body, nil
}

// BlockSource blocks a source that has no person, such as one who was erased earlier.
func (c *Client) BlockSource(ctx context.Context, source Source, purpose string) error {
	return c.setBlock(ctx, "block", source, purpose)
}

// UnblockSource allows a blocked source to create a person again. It needs the action "rights".
func (c *Client) UnblockSource(ctx context.Context, source Source, purpose string) error {
	return c.setBlock(ctx, "unblock", source, purpose)
}

func (c *Client) setBlock(ctx context.Context, verb string, source Source, purpose string) error {
	if err := source.check(); err != nil {
		return fmt.Errorf("%s source: %w", verb, err)
	}
	body, err := encode(map[string]string{"issuer": source.Issuer, "subject": source.Subject})
	if err == nil {
		_, err = c.do(ctx, &call{verb: verb + " source", method: http.MethodPost, path: "/v1/subjects/by-source/" + verb,
			body: body, repeat: true, header: [][2]string{{"Cloakroom-Purpose", purpose}}})
	}
	return err
}

// doInto sends a call and decodes its answer.
func (c *Client) doInto(ctx context.Context, call *call, into any) error {
	answer, err := c.do(ctx, call)
	if err != nil {
		return err
	}
	return decode(call.verb, answer.body, into)
}
