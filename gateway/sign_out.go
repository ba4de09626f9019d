package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
)

const (
	// hintCookie, followed by a provider's name, is the cookie with its ID token. Some providers need that to end a session.
	hintCookie = "hint-"
	// maxHintCookie leaves room for a session and a code in the 4 kB of headers that nginx takes from a server.
	maxHintCookie = 2300
)

type providerHint struct {
	IDToken string `json:"id_token"`
}

// logoutReturn is where a visitor goes after a sign-out. While they are at the provider, it is in the parameter state.
type logoutReturn struct {
	To      string `json:"to,omitempty"`
	State   string `json:"state,omitempty"`
	Refused bool   `json:"refused,omitempty"` // the application has named an address that is not registered
}

// signOut serves the script, the gateway's own buttons, and OpenID Connect RP-Initiated Logout.
func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	isPost := r.ParseForm() == nil && r.Method == http.MethodPost
	if app := s.allowOrigin(w, r); app != nil && isPost && len(r.Form) == 0 {
		s.endSessions(w, r, app)
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if isPost && r.Header.Get("Sec-Fetch-Site") == "cross-site" { // repeat it as a GET: a cross-site POST carries no cookies
		http.Redirect(w, r, "/sign-out?"+r.Form.Encode(), http.StatusSeeOther)
		return
	}
	id, next, state := r.Form.Get("client_id"), r.Form.Get("post_logout_redirect_uri"), r.Form.Get("state")
	hint, hinted := s.keys.verify(r.Form.Get("id_token_hint"))
	if hinted {
		id = cmp.Or(id, hint.Audience[0])
	}
	apps, registered := s.cfg.logoutApplications(id, next)
	// Without an ID token of this person, any site could have sent the visitor. They must then press the button themselves.
	needsConsent := func(app *Application) bool {
		session := s.readSession(r, app)
		if session == nil {
			return s.providers[app.Provider].EndSession == "true"
		}
		return !hinted || hint.Audience[0] != app.ID || hint.Subject != session.Person.String()
	}
	if !s.isOwnForm(r) && slices.ContainsFunc(apps, needsConsent) {
		s.render(w, http.StatusOK, page{Form: &pageForm{Title: "Do you want to sign out?", Button: "Sign out", Action: "/sign-out",
			Values: nonEmpty(map[string]string{"client_id": id, "post_logout_redirect_uri": next, "state": state})}})
		return
	}
	s.endSessions(w, r, apps...)
	var back logoutReturn
	switch {
	case registered:
		back = logoutReturn{To: next, State: state}
	case next != "":
		back.Refused = true
		s.logRefusal(r, id, "The post_logout_redirect_uri is not exactly one of the application's post_logout_redirect_uris.")
	case s.isOwnForm(r):
		back.To = "/me"
	}
	app := cmp.Or(find(apps, func(app *Application) bool { return s.readSession(r, app) != nil }), apps[0])
	if p := s.providers[app.Provider]; p.EndSession == "true" {
		s.endProviderSession(w, r, p, back)
	} else {
		s.finishSignOut(w, r, back)
	}
}

// logoutApplications returns the applications that a logout names by id or else by its return address, or else all.
// It also reports whether they have registered that address.
func (c *Config) logoutApplications(id, next string) (_ []*Application, registered bool) {
	all := c.signInApplications()
	if app := c.application(id); slices.Contains(all, app) {
		return []*Application{app}, slices.Contains(app.LogoutURIs, next)
	}
	named := slices.DeleteFunc(slices.Clone(all), func(app *Application) bool { return !slices.Contains(app.LogoutURIs, next) })
	if id == "" && len(named) > 0 {
		return named, true
	}
	return all, false
}

// keepHint stores a provider's ID token in the browser for endProviderSession.
func (s *Server) keepHint(w http.ResponseWriter, p *provider, idToken string) {
	cookie := s.cookie(hintCookie+p.Name, s.keys.encrypt(useHint, s.cfg.sessionTTL, providerHint{idToken}), s.cfg.sessionTTL)
	if len(cookie.Value) > maxHintCookie {
		p.log.Info("an ID token is too long for a cookie, so the provider gets no id_token_hint at the sign-out")
		cookie = s.cookie(hintCookie+p.Name, "", 0)
	}
	http.SetCookie(w, cookie)
}

// endProviderSession sends the visitor to the provider, which returns them to signedOut.
func (s *Server) endProviderSession(w http.ResponseWriter, r *http.Request, p *provider, back logoutReturn) {
	var hint providerHint
	s.readCookie(r, hintCookie+p.Name, useHint, &hint) // without it, the provider asks the visitor
	http.SetCookie(w, s.cookie(hintCookie+p.Name, "", 0))
	d, err := p.discover(r.Context())
	if err == nil && parseURL(d.EndSession) == nil {
		err = errors.New("the provider has no end_session_endpoint with https: remove end_session")
	}
	if err != nil {
		p.log.Error("the provider's session was not ended", "error", err)
		s.message(w, http.StatusBadGateway, "You are signed out here, but not at your provider. Sign out there too.")
		return
	}
	redirect(w, r, d.EndSession, map[string]string{"client_id": p.ClientID, "id_token_hint": hint.IDToken,
		"post_logout_redirect_uri": s.cfg.URL + "/signed-out", "state": s.keys.encrypt(useLogout, attemptTTL, back)})
}

func (s *Server) signedOut(w http.ResponseWriter, r *http.Request) {
	var back logoutReturn
	if !s.keys.decrypt(useLogout, r.FormValue("state"), &back) {
		s.logRefusal(r, "", "The state of a sign-out is missing or too old.")
		back = logoutReturn{To: "/me"}
	}
	s.finishSignOut(w, r, back)
}

func (s *Server) finishSignOut(w http.ResponseWriter, r *http.Request, back logoutReturn) {
	switch {
	case back.To != "":
		redirect(w, r, back.To, map[string]string{"state": back.State})
	case back.Refused:
		s.message(w, http.StatusOK, "You are signed out. The address to return to is not among the application's post_logout_redirect_uris.")
	default:
		s.message(w, http.StatusOK, "You are signed out.")
	}
}
