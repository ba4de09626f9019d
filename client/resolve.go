package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cloakroom"
)

// Resolved is the answer to a resolve. Every requested id is in exactly one of the four lists.
type Resolved struct {
	Subjects    map[cloakroom.Pseudonym]Fields // a subject that lacks the requested fields has empty Fields
	Missing     []cloakroom.Pseudonym          // no such subject, or not for this caller
	Unavailable []cloakroom.Pseudonym          // their shard could not answer in time: ask again
	OverBudget  []cloakroom.Pseudonym          // not read, because the budget is used up; only with [Config.PartialBudget]
	RetryAfter  time.Duration                  // until those in OverBudget fit; 0 if so many never do
}

// Resolve turns pseudonyms into values. It requests each distinct id once, and none that
// [Config.Cache] can answer. An id that cannot be a pseudonym, such as the zero value, is Missing.
// [Client.ResolveText] takes ids as text.
//
// More than [cloakroom.MaxResolveIDs] ids are split over sequential requests. If the cluster is
// unavailable for some of these requests, their ids are Unavailable. If it is unavailable for all,
// and the cache supplied nothing, Resolve returns the error.
func (c *Client) Resolve(ctx context.Context, ids []cloakroom.Pseudonym, q Query) (*Resolved, error) {
	result, err := c.resolve(ctx, ids, &q)
	if err != nil {
		return nil, err
	}
	return result, nil
}

// resolve implements Resolve. Even with an error, it returns the partial result.
func (c *Client) resolve(ctx context.Context, ids []cloakroom.Pseudonym, q *Query) (*Resolved, error) {
	ids = distinct(ids)
	result := &Resolved{Subjects: make(map[cloakroom.Pseudonym]Fields, len(ids))}
	defer c.openAll(result.Subjects, q.SealContext) // last, so the cache holds only ciphertext
	actor, err := c.actor(ctx)
	if err != nil {
		return result, fmt.Errorf("resolve: %w", err)
	}
	cache, query := c.cache, ""
	if cache != nil && q.cacheable() {
		query = actor + q.key() // the cache serves only an actor whose read a node has recorded
		ids = cache.lookup(ids, query, result)
	} else {
		cache = nil
	}
	var unavailable error
	for len(ids) > 0 {
		part := ids[:min(len(ids), cloakroom.MaxResolveIDs)]
		ids = ids[len(part):]
		begun := time.Now() // before the server can read anything
		switch err := c.resolvePart(ctx, part, q, result); {
		case err == nil:
			if cache != nil {
				cache.add(part, query, begun, result)
			}
		case errors.Is(err, cloakroom.ErrUnavailable):
			unavailable = err
			result.Unavailable = append(result.Unavailable, part...)
		case c.cfg.PartialBudget && errors.Is(err, cloakroom.ErrBudgetExceeded): // an older node refuses the whole request
			result.OverBudget = append(result.OverBudget, part...)
			if p, ok := errors.AsType[*Problem](err); ok {
				result.RetryAfter = p.RetryAfter
			}
		default:
			return result, err
		}
	}
	if unavailable != nil && len(result.Subjects)+len(result.Missing)+len(result.OverBudget) == 0 {
		return result, unavailable
	}
	return result, nil
}

// distinct returns ids without duplicates, in order of first appearance.
func distinct(ids []cloakroom.Pseudonym) []cloakroom.Pseudonym {
	seen := make(map[cloakroom.Pseudonym]struct{}, len(ids))
	kept := make([]cloakroom.Pseudonym, 0, len(ids))
	for _, id := range ids {
		if _, ok := seen[id]; !ok {
			seen[id] = struct{}{}
			kept = append(kept, id)
		}
	}
	return kept
}

// resolvePart requests at most MaxResolveIDs ids and adds the answer to result.
func (c *Client) resolvePart(ctx context.Context, ids []cloakroom.Pseudonym, q *Query, result *Resolved) error {
	const verb = "resolve"
	request := &resolveRequest{ids, q.Fields, q.Form, cmp.Or(q.Purpose, c.cfg.Purpose), true, c.cfg.PartialBudget}
	headers := q.headers()
	headers[0] = [2]string{"Prefer", "ordered"} // in place of the purpose, which is in the body
	answer, err := c.do(ctx, &call{
		verb: verb, method: http.MethodPost, path: "/v1/resolve", body: request.encode(), header: headers, repeat: true,
		resolve: request, page: len(ids) <= pageIDs, about: ids,
	})
	if err != nil {
		return err
	}
	return result.add(verb, answer, ids)
}

func texts(ids []cloakroom.Pseudonym) []string {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = id.String()
	}
	return list
}

// add merges one answer, and checks that it accounts for every id asked for.
func (r *Resolved) add(verb string, answer *reply, asked []cloakroom.Pseudonym) error {
	var wire struct {
		Subjects    map[string]Fields `json:"subjects"`
		Values      []Fields          `json:"values"`
		Missing     []string          `json:"missing"`
		Unavailable []string          `json:"unavailable"`
		OverBudget  []string          `json:"over_budget"`
		Invalid     []InvalidID       `json:"invalid"`
	}
	wire.Values = plainValues(answer.body, len(asked))
	if wire.Values == nil {
		if err := decode(verb, answer.body, &wire); err != nil {
			return err
		}
	}
	found := len(wire.Subjects)
	for _, fields := range wire.Values {
		if fields != nil {
			found++
		}
	}
	for _, invalid := range append(wire.Invalid, answer.leftOut...) {
		if invalid.Position < 0 || invalid.Position >= len(asked) {
			return fmt.Errorf("%s: %w", verb, errReply)
		}
		r.Missing = append(r.Missing, asked[invalid.Position])
	}
	others := len(wire.Missing) + len(wire.Unavailable) + len(wire.OverBudget) + len(wire.Invalid) + len(answer.leftOut)
	if found+others != len(asked) || wire.Values != nil && len(wire.Values) != len(asked) {
		return fmt.Errorf("%s: %w", verb, errReply)
	}
	for i, fields := range wire.Values {
		if fields != nil {
			r.Subjects[asked[i]] = fields
		}
	}
	for text, fields := range wire.Subjects {
		id, err := cloakroom.ParsePseudonym([]byte(text))
		if err != nil {
			return fmt.Errorf("%s: %w", verb, errReply)
		}
		r.Subjects[id] = fields
	}
	var err1, err2, err3 error
	r.Missing, err1 = appendIDs(r.Missing, wire.Missing)
	r.Unavailable, err2 = appendIDs(r.Unavailable, wire.Unavailable)
	r.OverBudget, err3 = appendIDs(r.OverBudget, wire.OverBudget)
	if errors.Join(err1, err2, err3) != nil {
		return fmt.Errorf("%s: %w", verb, errReply)
	}
	if len(wire.OverBudget) > 0 {
		r.RetryAfter = retryAfter(answer.header.Get("Retry-After"), time.Now())
	}
	return nil
}

func appendIDs(ids []cloakroom.Pseudonym, texts []string) ([]cloakroom.Pseudonym, error) {
	for _, text := range texts {
		id, err := cloakroom.ParsePseudonym([]byte(text))
		if err != nil {
			return nil, errReply
		}
		ids = append(ids, id)
	}
	return ids, nil
}
