package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"cloakroom"
)

// ErasureStatus describes a person's scheduled erasure.
type ErasureStatus struct {
	ID      cloakroom.Pseudonym `json:"id"`
	State   string              `json:"state"` // "none", "scheduled", "cancelled" or "erased"
	EraseAt time.Time           `json:"erase_at,omitzero"`
	Held    bool                `json:"held,omitempty"`    // the erasure waits for the end of a legal hold
	Receipt json.RawMessage     `json:"receipt,omitempty"` // what [Client.Erase] returns, once the person is erased

	// After a cancellation, these say that somebody else has taken over a unique value or a source during the delay.
	// The person is back without that value, or without any source.
	ValueTaken   bool `json:"value_taken,omitempty"`
	SourcesTaken bool `json:"sources_taken,omitempty"`
}

// ScheduleErasure hides a person at once, and has them erased after the delay of the caller's grant. It needs the
// action "schedule-erase" or "erase". Calling it again keeps the first date. purpose may be "".
func (c *Client) ScheduleErasure(ctx context.Context, id cloakroom.Pseudonym, purpose string) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "schedule erasure", http.MethodPost, subjectPath(id)+"/erasure", purpose)
}

// ErasureStatus returns the date of a scheduled erasure, or the receipt once the person is erased.
func (c *Client) ErasureStatus(ctx context.Context, id cloakroom.Pseudonym, purpose string) (ErasureStatus, error) {
	return c.callErasure(ctx, "read erasure", http.MethodGet, subjectPath(id)+"/erasure", purpose)
}

// CancelErasure cancels a scheduled erasure, or returns [cloakroom.ErrErased] if it is too late. It needs the action
// "rights". Calling it again is safe.
func (c *Client) CancelErasure(ctx context.Context, id cloakroom.Pseudonym) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "cancel erasure", http.MethodPost, subjectPath(id)+"/erasure/cancel", "")
}

func (c *Client) callErasure(ctx context.Context, verb, method, path, purpose string) (status ErasureStatus, err error) {
	err = c.doInto(ctx, &call{verb: verb, method: method, path: path, repeat: true, header: [][2]string{{"Cloakroom-Purpose", purpose}}}, &status)
	return status, err
}
