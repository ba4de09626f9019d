package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"cloakroom"
	"cloakroom/client"
)

// callback takes the provider's answer, stores the person, starts a session, and gives the application a code.
func (s *Server) callback(w http.ResponseWriter, r *http.Request) {
	var a attempt
	answer := r.URL.Query()
	cookie := attemptCookie + answer.Get("state")
	found := s.readCookie(r, cookie, useAttempt, &a)
	app := s.cfg.application(a.App)
	if !found || app == nil || app.Provider == "" || a.RedirectURI != "" && !slices.Contains(app.RedirectURIs, a.RedirectURI) {
		s.message(w, http.StatusBadRequest, "This sign-in has ended, or began in another browser. Allow cookies, go back to the application, and sign in again.")
		return
	}
	http.SetCookie(w, s.cookie(cookie, "", 0))
	p := s.providers[app.Provider]
	if r.URL.Path != p.Callback { // RFC 9700, section 4.4.2.2
		s.fail(w, r, &a, s.providerFailed(p, errors.New("the answer came to the callback_path of another provider")))
		return
	}
	if answer.Has("error") {
		s.fail(w, r, &a, s.providerRefused(p, answer.Get("error")))
		return
	}
	c, err := p.exchange(r.Context(), answer, &a)
	if errors.Is(err, errCodeRefused) && !a.Repeated { // another gateway may have used the code, and died
		a.Repeated = true
		s.toProvider(w, r, &a)
		return
	} else if err != nil {
		s.fail(w, r, &a, s.providerFailed(p, err))
		return
	}
	session, refusal := s.admit(r.Context(), app, &a, c)
	if refusal != nil {
		s.fail(w, r, &a, refusal)
		return
	}
	s.metrics.signIns.WithLabelValues("ok").Inc()
	s.setSession(w, session)
	if a.RedirectURI == "" {
		http.Redirect(w, r, a.ReturnTo, http.StatusSeeOther)
		return
	}
	session.Groups = p.groups(c, app.Groups)
	code := s.keys.encrypt(useCode, codeTTL, code{session, rand.Text(), a.RedirectURI, a.Nonce, a.Challenge})
	redirect(w, r, a.RedirectURI, map[string]string{"code": code, "state": a.State, "iss": s.cfg.URL})
}

// admit returns a new session for the person with these claims, if they may sign in.
func (s *Server) admit(ctx context.Context, app *Application, a *attempt, c claims) (*session, *oauthError) {
	p := s.providers[app.Provider]
	subject := c.text(p.SubjectClaim)
	authTime, _ := strconv.ParseFloat(c.text("auth_time"), 64)
	p.warnAbout(c)
	switch reason := p.refusal(c); {
	case subject == "" || len(subject) > cloakroom.MaxSourceBytes:
		return nil, s.providerFailed(p, fmt.Errorf("the claim %s is missing or too long", p.SubjectClaim))
	case reason != "":
		return nil, s.refuse(p, reason)
	case a.MaxAge != "" && authTime == 0: // OpenID Connect Core, section 3.1.2.1
		return nil, s.providerFailed(p, errors.New("the ID token has no auth_time, although the request had max_age"))
	}
	values, unverified := p.values(c)
	for _, field := range unverified {
		s.metrics.refusedClaims.WithLabelValues(field).Inc()
		p.log.Warn("a claim was not stored", "field", field, "error", "it is unverified; for an address, see store_unverified_email")
	}
	id, err := s.store(ctx, app, client.Source{Issuer: p.Issuer, Subject: subject}, values)
	switch {
	case errors.Is(err, cloakroom.ErrBlocked), errors.Is(err, cloakroom.ErrNotFound), errors.Is(err, cloakroom.ErrHeld):
		return nil, s.refuse(p, "the cluster does not let this person sign in")
	case err != nil:
		s.clusterFailed("sign-in", err)
		s.metrics.signIns.WithLabelValues("cluster-error").Inc()
		return nil, errTryLater
	case a.Subject != "" && a.Subject != id.String():
		return nil, badRequest("login_required", "Somebody else has signed in than the id_token_hint names.")
	}
	var groups []string
	for _, rule := range s.cfg.Readers {
		if rule.Who.Provider == p.Name {
			groups = append(groups, rule.Who.Group)
		}
	}
	return &session{ID: rand.Text()[:sessionIDLen], App: app.ID, Provider: p.Name, Person: id, Groups: p.groups(c, groups),
		Started: s.now().Unix(), AuthTime: int64(authTime)}, nil
}

// store finds or creates a person, and updates their values as far as the cluster takes them. It returns
// [cloakroom.ErrNotFound] for somebody who is restricted for the purpose sign-in.
func (s *Server) store(ctx context.Context, app *Application, source client.Source, values client.Fields) (cloakroom.Pseudonym, error) {
	writer := s.cluster(roleSignIn, app)
	// The claims follow in a call of their own: this one never updates, and would fail for one bad claim.
	person, err := writer.FindOrCreate(ctx, source, client.Subject{Domain: app.Domain, Fields: client.Fields{signInField: client.Text(noSignOuts)}})
	if err != nil {
		return person.ID, err
	}
	stored, err := s.readSignOuts(ctx, app, person.ID)
	if err != nil {
		return person.ID, err
	}
	if _, has := stored.Fields[signInField]; !has { // somebody who was imported
		values[signInField] = client.Text(noSignOuts)
	}
	if len(values) == 0 {
		return person.ID, nil
	}
	ctx = client.WithActor(ctx, person.ID.String())
	if _, err = writer.Patch(ctx, person.ID, "", values); isBadValue(err) {
		for field, value := range values {
			if _, err = writer.Patch(ctx, person.ID, "", client.Fields{field: value}); isBadValue(err) {
				s.metrics.refusedClaims.WithLabelValues(field).Inc()
				s.log.Warn("a claim was not stored", "field", field, "error", err)
			} else if err != nil {
				break
			}
		}
	}
	if isBadValue(err) || errors.Is(err, cloakroom.ErrHeld) { // nobody is told of a hold, not even the log
		err = nil
	}
	return person.ID, err
}

func isBadValue(err error) bool {
	return slices.ContainsFunc([]error{cloakroom.ErrSchema, cloakroom.ErrValueTaken, cloakroom.ErrTooLarge, cloakroom.ErrMalformed},
		func(kind error) bool { return errors.Is(err, kind) })
}

var errTryLater = &oauthError{http.StatusServiceUnavailable, "temporarily_unavailable", "Signing in is not possible now. Try again later."}

// refuse gives visitor and application one answer for every reason.
func (s *Server) refuse(p *provider, reason string) *oauthError {
	s.metrics.signIns.WithLabelValues("refused").Inc()
	p.log.Info("a sign-in was refused", "reason", reason)
	return &oauthError{http.StatusForbidden, "access_denied", "This account may not sign in here."}
}

func (s *Server) providerFailed(p *provider, err error) *oauthError {
	s.metrics.signIns.WithLabelValues("provider-error").Inc()
	p.log.Error("a sign-in failed at the provider", "error", err)
	return &oauthError{http.StatusBadGateway, "server_error", "The provider gave no valid answer. Try again later. The log of the gateway has the cause."}
}

// providerRefused passes on the codes that an application can act on. It drops the description, which may name the person.
func (s *Server) providerRefused(p *provider, code string) *oauthError {
	if !slices.Contains([]string{"access_denied", "login_required", "consent_required", "interaction_required", "account_selection_required"}, code) {
		return s.providerFailed(p, errors.New("the provider answered with "+errorCode(code)))
	}
	s.metrics.signIns.WithLabelValues("refused").Inc()
	return &oauthError{http.StatusForbidden, code, "The provider did not sign you in."}
}
