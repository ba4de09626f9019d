package client

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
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
	// FilesReceipt is what [Client.FilesReceipt] returns. Only the output of `cloakroom erase --status` has it.
	FilesReceipt json.RawMessage `json:"files_receipt,omitempty"`

	// After a cancellation, these say that the person is back without a unique value, or without any source, because
	// somebody else has taken it.
	ValueTaken   bool `json:"value_taken,omitempty"`
	SourcesTaken bool `json:"sources_taken,omitempty"`
	// Unknown says that the erasure is scheduled, but nobody is stored under the pseudonym.
	// A memory-only cluster may have lost them.
	Unknown bool `json:"unknown,omitempty"`

	ScheduledAt    time.Time `json:"scheduled_at,omitzero"`     // set only by [Client.PendingErasures]
	BlockedSources *int      `json:"blocked_sources,omitempty"` // set only by [Client.ScheduleErasureAndBlock]
}

// ScheduleErasure hides a person at once, and has them erased after the delay of the caller's grant. It needs the
// action "schedule-erase" or "erase". Calling it again keeps the first date. purpose may be "".
func (c *Client) ScheduleErasure(ctx context.Context, id cloakroom.Pseudonym, purpose string) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "schedule erasure", http.MethodPost, subjectPath(id)+"/erasure", purpose)
}

// ScheduleErasureAndBlock is [Client.ScheduleErasure] that also keeps the person's sources from creating a new person, unless the
// erasure is cancelled. It needs the action "erase".
func (c *Client) ScheduleErasureAndBlock(ctx context.Context, id cloakroom.Pseudonym, purpose string) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "schedule erasure", http.MethodPost, subjectPath(id)+"/erasure?block_source=true", purpose)
}

// ErasureStatus returns the date of a scheduled erasure, or the receipt once the person is erased.
func (c *Client) ErasureStatus(ctx context.Context, id cloakroom.Pseudonym, purpose string) (ErasureStatus, error) {
	return c.callErasure(ctx, "read erasure", http.MethodGet, subjectPath(id)+"/erasure", purpose)
}

// CancelErasure cancels a scheduled erasure, or returns [cloakroom.ErrErased] if it is too late. Calling it again is safe.
//
// Without the action "rights", it cancels only an erasure that no other principal than the caller's has asked for, and
// otherwise returns [cloakroom.ErrDenied]. It then also returns [cloakroom.ErrConflict] if the person has lost a unique value.
func (c *Client) CancelErasure(ctx context.Context, id cloakroom.Pseudonym) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "cancel erasure", http.MethodPost, subjectPath(id)+"/erasure/cancel", "")
}

// PendingErasures lists the people of the caller's domains who await erasure. It needs the action "rights".
func (c *Client) PendingErasures(ctx context.Context) (all []ErasureStatus, _ error) {
	for from := 0; ; {
		var page struct {
			Erasures []ErasureStatus `json:"erasures"`
			Next     int             `json:"next"`
		}
		if err := c.doInto(ctx, &call{verb: "list erasures", method: http.MethodGet, path: "/v1/erasures", query: "from=" + strconv.Itoa(from), repeat: true}, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Erasures...)
		if page.Next <= from {
			return all, nil
		}
		from = page.Next
	}
}

func (c *Client) callErasure(ctx context.Context, verb, method, path, purpose string) (status ErasureStatus, err error) {
	path, query, _ := strings.Cut(path, "?")
	err = c.doInto(ctx, &call{verb: verb, method: method, path: path, query: query, repeat: true, header: [][2]string{{"Cloakroom-Purpose", purpose}}}, &status)
	return status, err
}
