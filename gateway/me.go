package gateway

import (
	"context"
	_ "embed" // for the page
	"encoding/base64"
	"errors"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// freshFor is how long after authenticating at the provider a person may erase themselves.
const freshFor = 5 * time.Minute

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// page is what page.html shows. It has one of Message, Form, Receipt, Marker and SignIn.
type page struct {
	Message  string
	SignedIn bool // offer to sign out beside the Message
	Form     *pageForm
	SignIn   []*Application
	Links    []pageLink // render sets them

	Receipt    string
	ReceiptURL template.URL

	Marker, App     string
	Fields, Inputs  []pageField
	Withheld        []string
	Notice          string // the result of an edit
	CanErase, Fresh bool
}

// pageLink leads back to an application.
type pageLink struct{ App, Origin string }

type pageField struct {
	Name, Value string
	Old, Type   string // of an input: the value that it first showed, and its type in HTML or "lines"
}

// Label returns the field's name as words.
func (f pageField) Label() string { return strings.ReplaceAll(f.Name, "_", " ") }

// render adds a link to each application, so that no page is a dead end. The addresses never come from the request.
func (s *Server) render(w http.ResponseWriter, status int, p page) {
	for _, app := range s.cfg.signInApplications() {
		p.Links = append(p.Links, pageLink{app.ID, originOf(parseURL(slices.Concat(app.Origins, app.RedirectURIs)[0]))})
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_ = pageTemplate.Execute(w, p) // the visitor has gone
}

func (s *Server) message(w http.ResponseWriter, status int, text string) {
	s.render(w, status, page{Message: text})
}

// me shows the person of the browser's first session, or of the session of the application that the query names.
func (s *Server) me(w http.ResponseWriter, r *http.Request) {
	apps := s.cfg.signInApplications()
	if app := s.cfg.application(r.FormValue("application")); slices.Contains(apps, app) {
		apps = []*Application{app}
	}
	for _, app := range apps {
		p, err := s.ownPage(r, app, s.readSession(r, app))
		if errors.Is(err, errNoSession) {
			continue
		} else if err != nil {
			s.render(w, http.StatusServiceUnavailable, page{Message: "Your data cannot be read now. Try again later.", SignedIn: true})
			return
		}
		if r.FormValue("saved") != "" {
			p.Notice = "Your changes are saved."
		}
		s.render(w, http.StatusOK, p)
		return
	}
	s.render(w, http.StatusOK, page{SignIn: apps})
}

// ownPage checks a session, and returns the page /me with the fields that the "self" rules allow, in the order of the rules.
func (s *Server) ownPage(r *http.Request, app *Application, session *session) (p page, _ error) {
	if err := s.checkSession(r.Context(), session); err != nil {
		return p, err
	}
	inputs, err := s.inputs(r.Context())
	if err != nil {
		s.clusterFailed("edit", err)
		return p, errClusterAway
	}
	p = page{Marker: session.Person.Marker(), App: app.ID, CanErase: s.cfg.SelfErasure == "true", Fresh: s.isFresh(session)}
	ctx := client.WithActor(r.Context(), session.Person.String())
	var seen []string
	for _, rule := range s.cfg.Readers {
		if !rule.isSelf() {
			continue
		}
		ids, query := []cloakroom.Pseudonym{session.Person}, client.Query{Fields: rule.Fields, Form: "plain", Level: cloakroom.Linearizable}
		result, err := s.cluster(rule.Name, app).Resolve(ctx, ids, query)
		if errors.Is(err, cloakroom.ErrDenied) { // masked values are shown, but get no input
			query.Form = "masked"
			result, err = s.cluster(rule.Name, app).Resolve(ctx, ids, query)
		}
		if err == nil && (len(result.Unavailable) > 0 || len(result.OverBudget) > 0) {
			err = cloakroom.ErrUnavailable
		}
		if err != nil {
			s.clusterFailed("resolve", err)
			return p, errClusterAway
		}
		values, found := result.Subjects[session.Person]
		for _, name := range rule.Fields {
			value, has := values[name]
			switch {
			case !found || slices.Contains(seen, name):
			case len(withheld(result, session.Person, []string{name})) > 0:
				p.Withheld = union(p.Withheld, name)
			case inputs[name] != "" && query.Form == "plain":
				seen, p.Inputs = append(seen, name), append(p.Inputs, pageField{name, value.Text(), value.Text(), inputs[name]})
			case has:
				seen, p.Fields = append(seen, name), append(p.Fields, pageField{Name: name, Value: value.Text()})
			}
		}
	}
	p.Withheld = slices.DeleteFunc(p.Withheld, func(name string) bool { return slices.Contains(seen, name) })
	return p, nil
}

func (s *Server) isFresh(session *session) bool {
	return s.now().Sub(time.Unix(session.AuthTime, 0)).Abs() < freshFor
}

// erase erases the person of a fresh session. The cookie stays, so that a repeated request gets the receipt again.
func (s *Server) erase(w http.ResponseWriter, r *http.Request) {
	app := s.cfg.application(r.PostFormValue("application"))
	if s.cfg.SelfErasure != "true" || app == nil || !s.isOwnForm(r) {
		s.reject(w, r, http.StatusForbidden, "Nothing was erased, because the request is not from this site's own form.")
		return
	}
	session := s.readSession(r, app)
	var receipt []byte
	err := errNoSession
	if session != nil && s.isFresh(session) && session.Person.Marker() == r.PostFormValue("confirm") { // another tab may have changed the person
		// A double click abandons the first request, which must still complete the erasure.
		receipt, err = s.eraseOwnPerson(context.WithoutCancel(r.Context()), app, session)
	}
	if errors.Is(err, errNoSession) {
		s.reject(w, r, http.StatusForbidden, "Nothing was erased. Sign in again, and confirm within five minutes.")
		return
	}
	if err != nil { // a legal hold must look like any other failure
		if !errors.Is(err, cloakroom.ErrHeld) {
			s.clusterFailed("erase", err)
		}
		const text = "The erasure could not be confirmed. Reload this page to try again, or contact the people who run this site."
		s.render(w, http.StatusServiceUnavailable, page{Message: text, SignedIn: true})
		return
	}
	s.render(w, http.StatusOK, page{Receipt: string(receipt), ReceiptURL: template.URL("data:application/json;base64," + base64.StdEncoding.EncodeToString(receipt))})
}

// eraseOwnPerson returns the receipt for a session's person. It erases them only if the session is live, and returns
// errNoSession for any other unless they are erased already. A person who is not found may only be restricted.
func (s *Server) eraseOwnPerson(ctx context.Context, app *Application, session *session) (receipt []byte, _ error) {
	if s.pending.has(session.key()) {
		return nil, errNoSession
	}
	stored, err := s.readSignIn(ctx, app, session.Person)
	eraser := s.cluster(roleErase, app)
	ctx = client.WithActor(ctx, session.Person.String())
	switch {
	case err == nil && parseSignIn(stored).hasEnded(session):
		return nil, errNoSession
	case err == nil:
		return eraser.Erase(ctx, session.Person)
	case !errors.Is(err, cloakroom.ErrNotFound):
		return nil, err
	}
	status, err := eraser.ErasureStatus(ctx, session.Person, "")
	if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
		return nil, err
	}
	if len(status.Receipt) == 0 {
		return nil, errNoSession
	}
	return status.Receipt, nil
}
