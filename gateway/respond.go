package gateway

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
)

// pageForm is a page with one button, which posts Values. With a Nonce, a script presses it.
type pageForm struct {
	Title, Button, Action, Nonce string
	Values                       url.Values
}

// respond sends the visitor back to the application, in the response mode of its request.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, a *attempt, parameters map[string]string) {
	parameters["state"], parameters["iss"] = a.State, s.cfg.URL
	if !a.FormPost {
		redirect(w, r, a.RedirectURI, parameters)
		return
	}
	form := &pageForm{Title: "Return to the application", Button: "Continue", Action: a.RedirectURI, Nonce: rand.Text(), Values: nonEmpty(parameters)}
	// Allow the application to frame this page, as a silent renewal does. The Referrer-Policy makes the form's POST carry a real
	// Origin, because an application may refuse the Origin null.
	w.Header().Set("Content-Security-Policy", pagePolicy+"; script-src 'nonce-"+form.Nonce+"'; frame-ancestors "+originOf(parseURL(a.RedirectURI)))
	w.Header().Set("Referrer-Policy", "origin")
	s.render(w, http.StatusOK, page{Form: form})
}

// fail ends an attempt. It tells the application if one has asked, and otherwise the visitor. The date of an erasure always goes to
// the visitor, because few applications show an error's description. Only a silent renewal must not get a page.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, a *attempt, refusal *oauthError) {
	if refusal.status == http.StatusBadRequest { // other refusals have a generic text, and their cause is logged already
		s.logRefusal(r, a.App, refusal.text)
	}
	tellsDate := refusal.status == http.StatusConflict && !a.prompts("none")
	if a.RedirectURI == "" || tellsDate {
		s.message(w, refusal.status, refusal.text)
		return
	}
	s.respond(w, r, a, map[string]string{"error": refusal.code, "error_description": refusal.text})
}

// reject tells the visitor and the log why a request is refused.
func (s *Server) reject(w http.ResponseWriter, r *http.Request, status int, reason string) {
	s.logRefusal(r, r.FormValue("client_id"), reason)
	s.message(w, status, reason)
}

// logRefusal logs an application's id only if the configuration has it, because a caller's text may be a secret.
func (s *Server) logRefusal(r *http.Request, appID, reason string) {
	log := s.log
	if s.cfg.application(appID) != nil {
		log = log.With("application", appID)
	}
	log.Info("a request was refused", "route", r.Pattern, "reason", reason)
}

// redirect adds the parameters that are not empty to a trusted address, and keeps its own query.
func redirect(w http.ResponseWriter, r *http.Request, address string, parameters map[string]string) {
	q := nonEmpty(parameters)
	if len(q) > 0 && strings.Contains(address, "?") {
		address += "&"
	} else if len(q) > 0 {
		address += "?"
	}
	http.Redirect(w, r, address+q.Encode(), http.StatusSeeOther)
}

func nonEmpty(parameters map[string]string) url.Values {
	q := url.Values{}
	for name, value := range parameters {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}
