package gateway

import (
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

// freshFor is how long after the provider has checked a person they may erase themselves.
const freshFor = 5 * time.Minute

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// page is what page.html shows. It has one of Message, Form, Receipt, Marker and SignIn.
type page struct {
	Message string
	Form    *pageForm
	SignIn  []*Application

	Receipt    string
	ReceiptURL template.URL

	Marker, App     string
	Fields          []pageField
	CanErase, Fresh bool
}

type pageField struct{ Name, Value string }

func (s *Server) render(w http.ResponseWriter, status int, p page) {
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
		session := s.readSession(r, app)
		err := s.checkSession(r.Context(), session)
		if errors.Is(err, errNoSession) {
			continue
		}
		var fields []pageField
		if err == nil {
			fields, err = s.ownFields(r, app, session)
		}
		if err != nil {
			s.message(w, http.StatusServiceUnavailable, "Your data cannot be read now. Try again later.")
			return
		}
		s.render(w, http.StatusOK, page{Marker: session.Person.Marker(), App: app.ID, Fields: fields, CanErase: s.cfg.SelfErasure == "true", Fresh: s.isFresh(session)})
		return
	}
	s.render(w, http.StatusOK, page{SignIn: apps})
}

// ownFields returns the fields of the rules self, in their order.
func (s *Server) ownFields(r *http.Request, app *Application, session *session) (fields []pageField, _ error) {
	ctx := client.WithActor(r.Context(), session.Person.String())
	var seen []string
	for _, rule := range s.cfg.Readers {
		if !rule.isSelf() {
			continue
		}
		result, err := s.cluster(rule.Name, app).Resolve(ctx, []cloakroom.Pseudonym{session.Person}, client.Query{Fields: rule.Fields, Level: cloakroom.Linearizable})
		if err == nil && len(result.Unavailable)+len(result.OverBudget) > 0 {
			err = cloakroom.ErrUnavailable
		}
		if err != nil {
			s.clusterFailed("resolve", err)
			return nil, err
		}
		for _, name := range rule.Fields {
			if value, has := result.Subjects[session.Person][name]; has && !slices.Contains(seen, name) {
				seen = append(seen, name)
				fields = append(fields, pageField{strings.ReplaceAll(name, "_", " "), value.Text()})
			}
		}
	}
	return fields, nil
}

func (s *Server) isFresh(session *session) bool {
	return s.now().Sub(time.Unix(session.AuthTime, 0)).Abs() < freshFor
}

// erase erases the person of a fresh session. The cookie stays, so that a repeated request gets the receipt again.
func (s *Server) erase(w http.ResponseWriter, r *http.Request) {
	app := s.cfg.application(r.PostFormValue("application"))
	if s.cfg.SelfErasure != "true" || app == nil || !s.isOwnForm(r) {
		s.reject(w, r, http.StatusForbidden, "Nothing was erased, because the request is not from the gateway's own form.")
		return
	}
	session := s.readSession(r, app)
	valid := session != nil && s.isFresh(session) && session.Person.Marker() == r.PostFormValue("confirm") // another tab may have changed the person
	var err error
	if valid {
		var stored client.Found
		stored, err = s.readSignOuts(r.Context(), app, session.Person)
		valid = !slices.Contains(signOuts(stored), session.ID)
	}
	if !valid {
		s.reject(w, r, http.StatusForbidden, "Nothing was erased. Sign in again, and confirm within five minutes.")
		return
	}
	var receipt []byte
	if err == nil || errors.Is(err, cloakroom.ErrNotFound) {
		receipt, err = s.cluster(roleErase, app).Erase(client.WithActor(r.Context(), session.Person.String()), session.Person)
	}
	if err != nil { // a legal hold must look like any other failure
		if !errors.Is(err, cloakroom.ErrHeld) {
			s.clusterFailed("erase", err)
		}
		s.message(w, http.StatusServiceUnavailable, "The erasure could not be confirmed. Reload this page to try again, or contact the people who run this site.")
		return
	}
	s.render(w, http.StatusOK, page{Receipt: string(receipt), ReceiptURL: template.URL("data:application/json;base64," + base64.StdEncoding.EncodeToString(receipt))})
}
