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

	// After a cancellation, these say that somebody else has taken over a unique value or a source during the delay.
	// The person is back without that value, or without any source.
	ValueTaken   bool `json:"value_taken,omitempty"`
	SourcesTaken bool `json:"sources_taken,omitempty"`
	// Unknown says that the erasure is scheduled, but nobody is stored under the pseudonym.
	// A memory-only cluster may have lost them.
	Unknown bool `json:"unknown,omitempty"`
	// SecondErased says after a cancellation that the person's login has created a second person, who is erased or awaits erasure.
	// It is also set if somebody who has taken the person's unique value is erased. That may have been another customer.
	SecondErased bool `json:"second_erased,omitempty"`
	// ErasedFields names the fields whose values [Client.TakeBack] has erased or not moved, because they are older than a receipt.
	ErasedFields []string `json:"erased_fields,omitempty"`
	// ValueHolders has the people who have taken over a unique value, and TakenFrom those from whom [Client.TakeBack] has
	// taken a login. Both have only pseudonyms in the domain of ID.
	ValueHolders []cloakroom.Pseudonym `json:"value_holders,omitempty"`
	TakenFrom    []cloakroom.Pseudonym `json:"taken_from,omitempty"`
	// FormerHolders is the reverse of ValueHolders: the people from whom this person has taken over a unique value, such as a
	// returning customer's first account. Only a caller with the action "rights" gets it.
	FormerHolders []cloakroom.Pseudonym `json:"former_holders,omitempty"`

	ScheduledAt    time.Time `json:"scheduled_at,omitzero"`     // set only by [Client.PendingErasures]
	Replaced       bool      `json:"replaced,omitempty"`        // [Client.TakeBack] has scheduled this erasure, and the customer stays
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

// CancelErasure cancels a scheduled erasure, or returns [cloakroom.ErrErased] if it is too late. It needs the action
// "rights". Calling it again is safe.
func (c *Client) CancelErasure(ctx context.Context, id cloakroom.Pseudonym) (ErasureStatus, error) {
	defer c.invalidate(id)
	return c.callErasure(ctx, "cancel erasure", http.MethodPost, subjectPath(id)+"/erasure/cancel", "")
}

// TakeBack is [Client.CancelErasure] that also gives the person the logins and unique values back that a second person has
// taken, and schedules that person's erasure. If no login was taken, it changes nothing and returns [cloakroom.ErrNotFound]. It
// also needs a grant for the issuer, and an approval unless one person runs the cluster.
func (c *Client) TakeBack(ctx context.Context, id cloakroom.Pseudonym) (ErasureStatus, error) {
	defer c.invalidate(id)
	status, err := c.callErasure(ctx, "take back", http.MethodPost, subjectPath(id)+"/erasure/cancel?take_back=true", "")
	for _, second := range status.TakenFrom {
		c.invalidate(second)
	}
	return status, err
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
