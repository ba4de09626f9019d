package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"cloakroom"
)

// DepositBatch stores up to [cloakroom.MaxBatchSubjects] subjects in one request. If any
// subject does not fit the schema, nothing is written, and the error is a [Problem] whose Faults
// name all faulty items. Otherwise each item succeeds or fails by itself: check Deposited.Err.
func (c *Client) DepositBatch(ctx context.Context, subjects []Subject) ([]Deposited, error) {
	const verb = "deposit batch"
	if len(subjects) > cloakroom.MaxBatchSubjects {
		return nil, fmt.Errorf("%s: more than %d subjects: %w", verb, cloakroom.MaxBatchSubjects, cloakroom.ErrTooLarge)
	}
	hasOwnID := func(s Subject) bool { return s.ID != cloakroom.Pseudonym{} }
	if !slices.ContainsFunc(subjects, hasOwnID) {
		ctx = c.drawnNow(ctx)
	}
	wire := struct {
		Subjects []wireSubject `json:"subjects"`
	}{make([]wireSubject, len(subjects))}
	for i, s := range subjects {
		if c.needsID(&s) {
			s.ID = randomID()
		}
		var err error
		if s.Fields, err = c.seal(s.Fields, s.ID, s.SealContext); err != nil {
			return nil, fmt.Errorf("%s: item %d: %w", verb, i, err)
		}
		wire.Subjects[i] = s.wire()
	}
	body, err := encode(wire)
	if err != nil {
		for i := range subjects {
			if fault := subjects[i].Fields.explain(); fault != nil {
				return nil, fmt.Errorf("%s: item %d: %w", verb, i, fault)
			}
		}
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	key, err := c.newKey()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	results := make([]Deposited, len(subjects))
	err = c.postBatch(ctx, key, body, len(subjects), func(i int, d Deposited) { results[i] = d })
	if err != nil {
		return nil, err
	}
	return results, nil
}

// DepositBatchJSON sends a batch of n subjects that the caller has encoded, as a bulk load does.
// It calls each for every result, in order, or not at all if it returns an error. body must not
// change until DepositBatchJSON returns. It refuses a value for a field of [Config.Sealed].
func (c *Client) DepositBatchJSON(ctx context.Context, idempotencyKey string, body []byte, n int, each func(i int, d Deposited)) error {
	if err := c.refuseSealedIn(body); err != nil {
		return fmt.Errorf("deposit batch: %w", err)
	}
	return c.postBatch(ctx, idempotencyKey, body, n, each)
}

func (c *Client) postBatch(ctx context.Context, idempotencyKey string, body []byte, n int, each func(i int, d Deposited)) error {
	const verb = "deposit batch"
	answer, err := c.do(ctx, &call{
		verb: verb, method: http.MethodPost, path: "/v1/subjects/batch", body: body, repeat: true,
		header: [][2]string{{"Idempotency-Key", idempotencyKey}},
	})
	if err != nil {
		return err
	}
	index := answer.header.Get(indexHeader)
	hand := func(i int, d Deposited) {
		if d.Err == nil {
			d.Index = index // covers all shards that the batch wrote to
		}
		c.recordWrite(d)
		each(i, d)
	}
	if err := batchResults(answer.body, n, hand); err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	return nil
}

// batchResults decodes {"results":[…]} with n results. It calls each for all of them or for none.
func batchResults(body []byte, n int, each func(i int, d Deposited)) error {
	if plainResults(body, n, each) {
		return nil
	}
	var wire struct {
		Results []struct {
			ID      string   `json:"id"`
			Version string   `json:"version"`
			Problem *Problem `json:"problem"`
		} `json:"results"`
	}
	if json.Unmarshal(body, &wire) != nil || len(wire.Results) != n {
		return errReply
	}
	results := make([]Deposited, n)
	for i, r := range wire.Results {
		id, err := cloakroom.ParsePseudonym([]byte(r.ID))
		if err != nil && r.Problem == nil {
			return errReply
		}
		results[i] = Deposited{ID: id, Version: r.Version}
		if r.Problem != nil {
			results[i].Err = r.Problem
		}
	}
	for i, d := range results {
		each(i, d)
	}
	return nil
}
