package gateway

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/fallback"
	"cloakroom/internal/problem"
)

// staleSeconds is a little more than the time for which a node's usual read can miss a write.
const staleSeconds = 5

// resolveRequest is the request of a node's POST /v1/resolve. It has no member for an actor or a group.
type resolveRequest struct {
	IDs           []string `json:"ids"` // pseudonyms or markers
	Fields        []string `json:"fields"`
	Form          string   `json:"form"`
	Purpose       string   `json:"purpose"` // if it is set, only rules with this purpose apply
	Partial       bool     `json:"partial"`
	PartialBudget bool     `json:"partial_budget"`
	User          string   `json:"user"` // whom the application has signed in, if the page says so
}

// fromPage returns the handler of a route that only the pages of applications may call.
func fromPage[T any](s *Server, route func(http.ResponseWriter, *http.Request, *Application) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if app := s.allowOrigin(w, r); app == nil {
			const reason = "the Origin is not among the origins of an application"
			s.logRefusal(r, "", reason)
			writeProblem(w, cloakroom.Because(cloakroom.ErrDenied, reason))
		} else if r.Method == http.MethodOptions {
			w.Header().Set("Access-Control-Allow-Headers", "Content-Type")
			w.Header().Set("Access-Control-Max-Age", "7200")
			w.WriteHeader(http.StatusNoContent)
		} else if answer, err := route(w, r, app); err != nil {
			if !errors.Is(err, errNoSession) { // every visitor who is not signed in gets that
				s.logRefusal(r, app.ID, err.Error())
			}
			writeProblem(w, err)
		} else {
			writeAnswer(w, answer)
		}
	}
}

// writeAnswer states the length, because chunks would cost one more write to the connection.
func writeAnswer(w http.ResponseWriter, answer any) {
	// These options escape as encoding/json does, and pass the value of a json field on as it is stored.
	body, err := json.Marshal(answer, json.Deterministic(true), jsontext.EscapeForHTML(true), jsontext.EscapeForJS(true),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
	if err != nil {
		writeProblem(w, errors.New("encode answer")) // the cause could quote a value
		return
	}
	body = append(body, '\n')
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // the caller has gone
}

// readerSession returns the live session of a request. Unless user is empty, the session must belong to that person.
func (s *Server) readerSession(r *http.Request, app *Application, user string) (*session, error) {
	session := s.readSession(r, app)
	if id, _ := parseID(user); session != nil && user != "" && id != session.Person {
		session = nil
	}
	return session, s.checkSession(r.Context(), session)
}

func (s *Server) resolve(w http.ResponseWriter, r *http.Request, app *Application) (*resolveAnswer, error) {
	q, err := readResolve(r)
	if err != nil {
		return nil, err
	}
	r = r.WithContext(fallback.With(r.Context())) // the script shows labels
	session, err := s.readerSession(r, app, q.User)
	if err != nil {
		return nil, err
	}
	people := newReadings(q.Fields, len(q.IDs))
	answer := &resolveAnswer{Subjects: people}
	if q.Partial {
		answer.Invalid = []client.InvalidID{}
	}
	for i, text := range q.IDs {
		switch id, err := parseID(text); {
		case err == nil:
			people.add(text, id)
		case q.Partial:
			answer.Invalid = append(answer.Invalid, client.InvalidID{Position: i, Reason: "malformed-id"})
		default:
			return nil, cloakroom.Because(err, fmt.Sprintf("ids[%d] is neither a pseudonym nor a marker", i))
		}
	}
	retryAfter, err := s.read(r.Context(), session, people, q)
	if err != nil {
		return nil, err
	}
	answer.listUnanswered()
	if len(answer.OverBudget) > 0 && retryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter.Seconds())))
	}
	if len(answer.OverBudget) > 0 && !q.PartialBudget {
		return nil, cloakroom.ErrBudgetExceeded
	}
	return answer, nil
}

func readResolve(r *http.Request) (q resolveRequest, _ error) {
	err := json.UnmarshalRead(r.Body, &q, json.RejectUnknownMembers(true))
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case tooLarge || len(q.IDs) > cloakroom.MaxResolveIDs || len(q.Fields) > cloakroom.MaxFields:
		return q, cloakroom.Because(cloakroom.ErrTooLarge, fmt.Sprintf("a request has at most %d ids and %d fields", cloakroom.MaxResolveIDs, cloakroom.MaxFields))
	case err != nil:
		return q, problem.Malformed("want JSON with ids and fields, and optionally form, purpose, partial, partial_budget and user")
	case len(q.Fields) == 0 || len(q.IDs) == 0 && !q.Partial:
		return q, problem.Malformed("want at least one id and one field")
	case !slices.Contains([]string{"", "plain", "masked"}, q.Form):
		return q, problem.Malformed("want the form plain or masked")
	}
	return q, nil
}

// parseID reads a marker or a pseudonym, in any letter case.
func parseID(text string) (cloakroom.Pseudonym, error) {
	if len(text) == cloakroom.MarkerLen {
		return cloakroom.ParseMarker(strings.ToLower(text))
	}
	return cloakroom.ParsePseudonym([]byte(text))
}

// rules returns the rules that apply to a session. The rules for oneself come first, because they cost no budget.
func (c *Config) rules(session *session) (rules []*Reader) {
	for _, self := range []bool{true, false} {
		for _, r := range c.Readers {
			inGroup := r.Who.Provider == session.Provider && (r.Who.Group == "" || slices.Contains(session.Groups, r.Who.Group))
			if r.isSelf() == self && (r.Who.Word != "" || inGroup) {
				rules = append(rules, r)
			}
		}
	}
	return rules
}

// read resolves each field under the first rule that allows it and has budget left. The reader is the actor.
func (s *Server) read(ctx context.Context, session *session, people *readings, req resolveRequest) (retryAfter time.Duration, _ error) {
	query := client.Query{Form: req.Form}
	if s.now().Unix()-session.Started <= staleSeconds {
		query.Level = cloakroom.Linearizable // so that the first page shows the name that this sign-in has just stored
	}
	covered, answered, failed, suffix := false, false, false, ""
	if !req.PartialBudget { // a refused request must not use up the budget
		suffix = whole
	}
	ids := make([]cloakroom.Pseudonym, 0, len(people.list))
	for _, rule := range s.cfg.rules(session) {
		query.Fields = common(rule.Fields, req.Fields)
		if len(query.Fields) == 0 || req.Purpose != "" && req.Purpose != rule.Purpose {
			continue
		}
		fields := people.setOf(query.Fields)
		ids = ids[:0]
		for _, r := range people.list {
			if (r.id == session.Person || !rule.isSelf()) && r.wanted&fields != 0 {
				ids = append(ids, r.id) // the client removes duplicates
			}
		}
		covered = true
		if len(ids) == 0 {
			continue
		}
		reader := asReader(ctx, session.Person.String(), session.budgetKey)
		result, err := s.cluster(rule.Name+suffix, s.cfg.application(session.App)).Resolve(reader, ids, query)
		if p, ok := errors.AsType[*client.Problem](err); ok && errors.Is(err, cloakroom.ErrBudgetExceeded) {
			result, err = &client.Resolved{OverBudget: ids, RetryAfter: p.RetryAfter}, nil
		} else if err != nil {
			s.clusterFailed("resolve", fmt.Errorf("rule %s: %w", rule.Name, err))
			result = &client.Resolved{Unavailable: ids}
		}
		if len(result.OverBudget) > 0 {
			s.metrics.overBudget.WithLabelValues(rule.Name).Inc()
		}
		answered, failed, retryAfter = answered || err == nil, failed || err != nil, max(retryAfter, result.RetryAfter)
		people.record(result, fields)
	}
	switch {
	case !covered:
		return 0, cloakroom.Because(cloakroom.ErrDenied, "no rule of the gateway gives this reader any of these fields")
	case failed && !answered:
		return 0, errClusterAway
	}
	return retryAfter, nil
}

// common returns the items of a that b has too.
func common(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return !slices.Contains(b, item) })
}

// writeProblem answers as a node does.
func writeProblem(w http.ResponseWriter, err error) {
	kind := problem.Data.Of(err)
	w.Header().Set("Content-Type", "application/problem+json")
	writeJSON(w, kind.Status, map[string]any{"type": problem.TypePrefix + kind.Name, "title": kind.Err.Error(), "status": kind.Status, "detail": kind.Detail(err)})
}
