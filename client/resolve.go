package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cloakroom"
)

// Resolved is the answer to a resolve. Every requested id is in exactly one of the four lists.
type Resolved struct {
	Subjects    map[cloakroom.Pseudonym]Fields // a subject that lacks the requested fields has empty Fields
	Missing     []cloakroom.Pseudonym          // no such subject, or not for this caller
	Unavailable []cloakroom.Pseudonym          // their shard could not answer in time: ask again
	OverBudget  []cloakroom.Pseudonym          // not read, because the budget is used up; only with [Config.PartialBudget]
	RetryAfter  time.Duration                  // the wait until the ids in OverBudget fit the budget; 0 if that many never fit

	// Withheld names the requested fields that the grant or the purpose does not cover. People may have values there, so do
	// not take these fields for empty. The name "*" says that the list was cut.
	Withheld []string
}

// Resolve turns pseudonyms into values. It requests each distinct id once, and none that
// [Config.Cache] can answer. An id that cannot be a pseudonym, such as the zero value, is Missing.
// [Client.ResolveText] takes ids as text.
//
// More than [cloakroom.MaxResolveIDs] ids are split over sequential requests. If the cluster is
// unavailable for some of these requests, their ids are Unavailable. If it is unavailable for all,
// and the cache supplied nothing, Resolve returns the error.
func (c *Client) Resolve(ctx context.Context, ids []cloakroom.Pseudonym, q Query) (*Resolved, error) {
	ids = distinct(ids)
	result := &Resolved{Subjects: make(map[cloakroom.Pseudonym]Fields, len(ids))}
	people, err := c.resolve(ctx, ids, &q, c.cfg.PartialBudget, result)
	if err != nil {
		return nil, err
	}
	for i, person := range people {
		if person != nil {
			result.Subjects[ids[i]] = person.unpack()
		}
	}
	return result, nil
}

// resolve returns the fields of each id; ids must be distinct. An id that is missing, unavailable or over budget gets nil, and is
// added to that list of result. It leaves result.Subjects to the caller. Even with an error, it returns the people found so far.
func (c *Client) resolve(ctx context.Context, ids []cloakroom.Pseudonym, q *Query, partialBudget bool, result *Resolved) ([]fieldList, error) {
	people := make([]fieldList, len(ids))
	defer c.openLists(ids, people, q.SealContext) // decrypts sealed values last, so the cache holds only their ciphertext
	actor, err := c.actor(ctx)
	if err != nil {
		return people, fmt.Errorf("resolve: %w", err)
	}
	cache, query, wanted := c.cache, "", ids
	if cache != nil && q.cacheable() && cache.serves(ctx, c) {
		query = actor + q.key() // each actor has its own entries, so that the audit log has every actor's read
		wanted, result.Withheld = cache.lookup(ids, query, people)
	} else {
		cache = nil
	}
	var unavailable error
	at := 0 // position in ids; wanted is a subsequence of ids, so the search only moves forward
	for part := range slices.Chunk(wanted, cloakroom.MaxResolveIDs) {
		begun := time.Now() // taken before the request, so the cached answer is no older than this
		found := people
		if len(part) < len(ids) {
			found = make([]fieldList, len(part))
		}
		switch withheld, err := c.resolvePart(ctx, part, found, q, partialBudget, result); {
		case err == nil:
			result.Withheld = addWithheld(result.Withheld, withheld)
			if cache != nil {
				cache.add(part, query, begun, found, withheld)
			}
			for i, id := range part {
				at += slices.Index(ids[at:], id)
				people[at] = found[i]
			}
		case errors.Is(err, cloakroom.ErrUnavailable):
			unavailable = err
			result.Unavailable = append(result.Unavailable, part...)
		default:
			return people, err
		}
	}
	if len(result.Unavailable) == len(ids) {
		return people, unavailable
	}
	return people, nil
}

// resolveRequest is the body of a resolve.
type resolveRequest struct {
	ids     []cloakroom.Pseudonym
	Fields  []string `json:"fields"`
	Form    string   `json:"form,omitempty"`
	Purpose string   `json:"purpose,omitempty"`
	Partial bool     `json:"partial"`

	PartialBudget bool `json:"partial_budget,omitempty"`
}

// encode returns the JSON body. It writes the ids without encoding/json, because they need no escapes.
func (r *resolveRequest) encode() []byte {
	rest, _ := json.Marshal(r) // cannot fail
	body := make([]byte, 0, len(`{"ids":[]`)+len(r.ids)*(cloakroom.PseudonymTextLen+len(`"",`))+len(rest))
	body = append(body, `{"ids":[`...)
	for i, id := range r.ids {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(id.AppendText(append(body, '"')), '"')
	}
	return append(append(body, "],"...), rest[len("{"):]...)
}

// resolvePart requests at most MaxResolveIDs ids, and reads the answer into people with [Resolved.add]. With an error, people is all nil.
func (c *Client) resolvePart(
	ctx context.Context, ids []cloakroom.Pseudonym, people []fieldList, q *Query, partialBudget bool, result *Resolved,
) (withheld string, err error) {
	const verb = "resolve"
	request := &resolveRequest{ids, q.Fields, q.Form, cmp.Or(q.Purpose, c.cfg.Purpose), true, partialBudget}
	headers := c.readHeaders(q)
	headers[0] = [2]string{"Prefer", "ordered"} // in place of the purpose, which is in the body
	answer, err := c.do(ctx, &call{
		verb: verb, method: http.MethodPost, path: "/v1/resolve", body: request.encode(), header: headers, repeat: true,
		page: len(ids) <= pageIDs, about: ids,
	})
	if err != nil {
		return "", err
	}
	defer c.release(answer)
	if err := result.add(verb, answer, ids, people); err != nil {
		clear(people)
		return "", err
	}
	return answer.withheld(), nil
}

func texts(ids []cloakroom.Pseudonym) []string {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = id.String()
	}
	return list
}

// add sets people to the fields that an answer has for each id asked for, and adds the other ids to the lists of r.
// It checks that the answer accounts for every id.
func (r *Resolved) add(verb string, answer *reply, asked []cloakroom.Pseudonym, people []fieldList) error {
	if plainValues(answer.body, people) {
		return nil
	}
	clear(people) // the fast path may have set some
	var wire struct {
		Subjects    map[cloakroom.Pseudonym]Fields `json:"subjects"`
		Values      []Fields                       `json:"values"`
		Missing     []string                       `json:"missing"`
		Unavailable []string                       `json:"unavailable"`
		OverBudget  []string                       `json:"over_budget"`
		Invalid     []InvalidID                    `json:"invalid"`
	}
	if err := decode(verb, answer.body, &wire); err != nil {
		return err
	}
	found := len(wire.Subjects)
	for i, id := range asked {
		if i < len(wire.Values) && wire.Values[i] != nil {
			people[i] = pack(wire.Values[i])
			found++
		} else if fields, ok := wire.Subjects[id]; ok {
			people[i] = pack(fields)
		}
	}
	for _, invalid := range wire.Invalid {
		if invalid.Position < 0 || invalid.Position >= len(asked) {
			return fmt.Errorf("%s: %w", verb, errReply)
		}
		r.Missing = append(r.Missing, asked[invalid.Position])
	}
	others := len(wire.Missing) + len(wire.Unavailable) + len(wire.OverBudget) + len(wire.Invalid)
	if found+others != len(asked) || wire.Values != nil && len(wire.Values) != len(asked) {
		return fmt.Errorf("%s: %w", verb, errReply)
	}
	var err1, err2, err3 error
	r.Missing, err1 = appendIDs(r.Missing, wire.Missing)
	r.Unavailable, err2 = appendIDs(r.Unavailable, wire.Unavailable)
	r.OverBudget, err3 = appendIDs(r.OverBudget, wire.OverBudget)
	if err1 != nil || err2 != nil || err3 != nil {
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
