package client

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"cloakroom"
)

// Candidate is a person whom [Client.Check] asks about, by pseudonym, by source or by both.
type Candidate struct {
	ID      cloakroom.Pseudonym // or zero
	Subject string              // the issuer's name for the person, or ""
}

// checkPage is how many candidates go into one request.
const checkPage = 500

// Check returns what a deposit of each candidate would meet. It reads no value, and needs
// the action "deposit". issuer is "" if no candidate has a Subject.
func (c *Client) Check(ctx context.Context, issuer string, candidates []Candidate) ([]cloakroom.State, error) {
	const verb = "check subjects"
	type person struct {
		ID      string `json:"id,omitempty"`
		Subject string `json:"subject,omitempty"`
	}
	var states []cloakroom.State
	for page := range slices.Chunk(candidates, checkPage) {
		people := make([]person, len(page))
		for i, candidate := range page {
			if people[i].Subject = candidate.Subject; candidate.ID != (cloakroom.Pseudonym{}) {
				people[i].ID = candidate.ID.String()
			}
		}
		body, err := encode(struct {
			Issuer   string   `json:"issuer,omitempty"`
			Subjects []person `json:"subjects"`
		}{issuer, people})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", verb, err)
		}
		var answer struct{ States []cloakroom.State }
		if err := c.doInto(ctx, &call{verb: verb, method: http.MethodPost, path: "/v1/subjects/check", body: body, repeat: true}, &answer); err != nil {
			return nil, err
		}
		if len(answer.States) != len(page) {
			return nil, fmt.Errorf("%s: %w", verb, errReply)
		}
		states = append(states, answer.States...)
	}
	return states, nil
}
