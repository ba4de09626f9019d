package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cloakroom"
)

// DefaultProvisional is the usual value of [Subject.Provisional].
const DefaultProvisional = 7 * 24 * time.Hour

// NotProvisional is the value of [MintOptions.Provisional] for a person who is kept without a claim.
const NotProvisional time.Duration = -1

// wireProvisional returns the member "provisional" of a request, or nil to omit it.
func wireProvisional(wait time.Duration) any {
	if wait == NotProvisional {
		return false
	}
	return wireTTL(wait, nil, nil)
}

// Claimed is the answer of [Client.ClaimAll]. Each distinct id is in exactly one list.
type Claimed struct {
	Claimed     []cloakroom.Pseudonym
	ValueTaken  []cloakroom.Pseudonym // kept too, but another sign-up has taken over a unique value
	Missing     []cloakroom.Pseudonym // unknown, expired, erased or in another domain
	Unavailable []cloakroom.Pseudonym // claim them again later
}

// Claim makes a provisional person permanent. Call it after your database has committed their pseudonym. You can repeat it.
//
// The error matches [cloakroom.ErrNotFound] if the person is missing. It matches [cloakroom.ErrValueTaken] if they are
// kept, but another sign-up has taken over a unique value.
func (c *Client) Claim(ctx context.Context, id cloakroom.Pseudonym) error {
	switch done, err := c.ClaimAll(ctx, []cloakroom.Pseudonym{id}); {
	case err != nil, len(done.Claimed) > 0:
		return err
	case len(done.ValueTaken) > 0:
		return fmt.Errorf("claim: the person is kept, but another sign-up has taken over a unique value: %w", cloakroom.ErrValueTaken)
	case len(done.Missing) > 0:
		return fmt.Errorf("claim: %w", cloakroom.ErrNotFound)
	}
	return errNotClaimed
}

// errNotClaimed means that a node has answered, but the person's shard has not.
var errNotClaimed = fmt.Errorf("claim: %w", cloakroom.ErrUnavailable)

// ClaimAll claims any number of people, such as the newest rows of your table. Check the lists of the answer.
func (c *Client) ClaimAll(ctx context.Context, ids []cloakroom.Pseudonym) (done Claimed, err error) {
	for page := range slices.Chunk(distinct(ids), cloakroom.MaxResolveIDs) {
		body, err := encode(map[string][]string{"ids": texts(page)})
		if err != nil {
			return Claimed{}, fmt.Errorf("claim: %w", err)
		}
		var wire map[string][]string
		if err := c.doInto(ctx, &call{verb: "claim", method: http.MethodPost, path: "/v1/subjects/claim", body: body, repeat: true}, &wire); err != nil {
			return Claimed{}, err
		}
		answered := 0
		for member, list := range map[string]*[]cloakroom.Pseudonym{"claimed": &done.Claimed, "value_taken": &done.ValueTaken, "missing": &done.Missing, "unavailable": &done.Unavailable} {
			more, bad := appendIDs(*list, wire[member])
			*list, answered, err = more, answered+len(wire[member]), errors.Join(err, bad)
		}
		if err != nil || answered != len(page) {
			return Claimed{}, fmt.Errorf("claim: %w", errReply)
		}
	}
	return done, nil
}
