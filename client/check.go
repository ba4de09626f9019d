package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"cloakroom"
)

// Candidate is a person whom [Client.Check] asks about, by pseudonym, by source or by both.
type Candidate struct {
	ID      cloakroom.Pseudonym // or zero
	Subject string              // the issuer's name for the person, or ""
}

// checkPage is the number of candidates in one request of [Client.Check].
const checkPage = 1000

// Check returns the state in which a deposit would find each candidate. It reads no value, and
// needs the action "deposit". issuer is "" if no candidate has a Subject.
func (c *Client) Check(ctx context.Context, issuer string, candidates []Candidate) ([]cloakroom.State, error) {
	return postCandidates[cloakroom.State](ctx, c, "check subjects", "/v1/subjects/check", "states", checkPage, issuer, candidates)
}

// StateKnown is the state of a source that leads to a person. Only [Client.CheckKnown] returns it.
const StateKnown cloakroom.State = "known"

// CheckKnown is like [Client.Check], but returns [StateKnown] for a source that already leads to a person. It also needs the
// action "update".
func (c *Client) CheckKnown(ctx context.Context, issuer string, candidates []Candidate) ([]cloakroom.State, error) {
	return postCandidates[cloakroom.State](ctx, c, "check subjects", "/v1/subjects/check?known=true", "states", checkPage, issuer, candidates)
}

// TieSources is [Client.TieSource] for many people who have no source yet. It reports for each person
// whether their source is now linked. For the others, call TieSource, which completes the link or says why
// it cannot. Calling TieSources again is safe.
func (c *Client) TieSources(ctx context.Context, issuer string, people []Candidate) ([]bool, error) {
	for _, p := range people {
		if err := (Source{Issuer: issuer, Subject: p.Subject}).check(); err != nil {
			return nil, fmt.Errorf("tie sources: %w", err)
		}
	}
	return postCandidates[bool](ctx, c, "tie sources", "/v1/subjects/sources", "tied", cloakroom.MaxBatchSubjects, issuer, people)
}

// postCandidates sends candidates in pages of size, and joins the lists that the answers hold
// under the JSON key member. It halves the size when a node refuses a page as too large.
func postCandidates[T any](ctx context.Context, c *Client, verb, path, member string, size int, issuer string, candidates []Candidate) (results []T, err error) {
	type person struct {
		ID      string `json:"id,omitempty"`
		Subject string `json:"subject,omitempty"`
	}
	path, query, _ := strings.Cut(path, "?")
	for len(candidates) > 0 {
		page := candidates[:min(size, len(candidates))]
		people := make([]person, len(page))
		for i, candidate := range page {
			people[i].Subject = candidate.Subject
			if candidate.ID != (cloakroom.Pseudonym{}) {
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
		var answer map[string]json.RawMessage
		err = c.doInto(ctx, &call{verb: verb, method: http.MethodPost, path: path, query: query, body: body, repeat: true}, &answer)
		if errors.Is(err, cloakroom.ErrTooLarge) && len(page) > 1 {
			size = len(page) / 2
			continue
		} else if err != nil {
			return nil, err
		}
		var list []T
		if json.Unmarshal(answer[member], &list) != nil || len(list) != len(page) {
			return nil, fmt.Errorf("%s: %w", verb, errReply)
		}
		results, candidates = append(results, list...), candidates[len(page):]
	}
	return results, nil
}
