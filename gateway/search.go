package gateway

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/problem"
)

// maxHits is small, because each hit counts against the reader's budget.
const maxHits = 8

type searchAnswer struct {
	People []*hit `json:"people"`
	More   bool   `json:"more"` // further people may match
}

type hit struct {
	Marker string        `json:"marker"`
	Fields client.Fields `json:"fields"`
}

// searched returns the fields in which a rule's readers may search.
func (r *Reader) searched() []string {
	switch strings.ToLower(strings.Join(r.Search, " ")) {
	case "true":
		return r.Fields[:min(1, len(r.Fields))]
	case "false":
		return nil
	}
	return r.Search
}

func (c *Config) checkSearch(key string, r *Reader) {
	fields := r.searched()
	if len(fields) == 0 {
		return
	}
	c.require(len(fields) <= 4 && len(common(union(fields), r.Fields)) == len(fields), key, "want true, false, or up to four of the rule's fields")
	c.require(!r.isSelf(), key, "the rule self shows one person, so it cannot search")
	for _, p := range c.Providers {
		everybody := r.Who.Word == "signed-in" || r.Who.Provider == p.Name && r.Who.Group == ""
		c.require(!everybody || p.Admit.Word != "anybody", key, "would let anybody list all people, because the provider %s admits anybody: name a group in who", p.Name)
	}
}

// search finds people by a part of their name, under all of the reader's rules that allow search. The reader is the actor.
func (s *Server) search(w http.ResponseWriter, r *http.Request, app *Application) (*searchAnswer, error) {
	var q struct {
		Contains string `json:"contains"`
		User     string `json:"user"`
	}
	if json.UnmarshalRead(r.Body, &q, json.RejectUnknownMembers(true)) != nil || strings.TrimSpace(q.Contains) == "" {
		return nil, problem.Malformed("want JSON with a text in contains, and optionally user")
	}
	session, err := s.readerSession(r, app, q.User)
	if err != nil {
		return nil, err
	}
	rules := slices.DeleteFunc(s.cfg.rules(session), func(rule *Reader) bool { return len(rule.searched()) == 0 })
	if len(rules) == 0 {
		return nil, cloakroom.Because(cloakroom.ErrDenied, "no rule of the gateway lets this reader search")
	}
	answer := &searchAnswer{People: []*hit{}}
	var failure error
	reader := asReader(r.Context(), session.Person.String(), session.budgetKey)
	for _, rule := range rules {
		query := client.Search{In: rule.searched(), Contains: q.Contains, Fields: union(rule.Fields), Domain: app.Domain, Limit: maxHits}
		if err := answer.collect(reader, s.cluster(rule.Name, app), query); err != nil {
			answer.More, failure = true, s.searchFailed(w, rule, err)
		}
	}
	if failure != nil && len(answer.People) == 0 { // an empty list would say that nobody matches
		return nil, failure
	}
	// The cluster would have to read everybody who matches in order to sort them.
	name := func(h *hit) string { return strings.ToLower(h.Fields[rules[0].searched()[0]].Text()) }
	slices.SortStableFunc(answer.People, func(a, b *hit) int { return strings.Compare(name(a), name(b)) })
	return answer, nil
}

// collect adds up to query.Limit hits. It follows cursors, because a page can be short.
func (a *searchAnswer) collect(ctx context.Context, cluster *client.Client, query client.Search) error {
	for query.Limit > 0 {
		page, err := cluster.Search(ctx, query)
		if err != nil {
			return err
		}
		for _, id := range page.IDs {
			a.add(id.Marker(), page.Subjects[id])
		}
		if page.Cursor == "" && !page.Complete {
			return client.ErrIncomplete
		} else if page.Cursor == "" {
			return nil
		}
		query.Cursor, query.Limit = page.Cursor, query.Limit-len(page.IDs)
	}
	a.More = true
	return nil
}

func (a *searchAnswer) add(marker string, values client.Fields) {
	person := find(a.People, func(h *hit) bool { return h.Marker == marker })
	if person == nil && len(a.People) == maxHits {
		a.More = true
		return
	} else if person == nil {
		person = &hit{marker, client.Fields{}}
		a.People = append(a.People, person)
	}
	maps.Copy(person.Fields, values)
}

// searchFailed returns what the reader is told about a failed search.
func (s *Server) searchFailed(w http.ResponseWriter, rule *Reader, err error) error {
	refusal, refused := errors.AsType[*client.Problem](err)
	switch {
	case refused && errors.Is(err, cloakroom.ErrBudgetExceeded):
		s.metrics.overBudget.WithLabelValues(rule.Name).Inc()
		w.Header().Set("Retry-After", strconv.Itoa(int(refusal.RetryAfter.Seconds())))
		return cloakroom.ErrBudgetExceeded
	case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrTooLarge):
		return problem.Malformed("the text is too short or too long: want two or more letters of a name")
	case errors.Is(err, cloakroom.ErrSchema), errors.Is(err, cloakroom.ErrDenied):
		err = fmt.Errorf("%w; `cloakroom gateway init` turns search on in the schema and the grant", err)
	}
	s.clusterFailed("search", fmt.Errorf("rule %s: %w", rule.Name, err))
	return errClusterAway
}
