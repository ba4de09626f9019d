package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// callback handles the provider's answer. After some failures it sends the visitor to the provider again, once for each kind.
func (s *Server) callback(w http.ResponseWriter, r *http.Request) {
	var a attempt
	answer := r.URL.Query()
	cookie := attemptCookie + answer.Get("state")
	found := s.readCookie(r, cookie, useAttempt, &a)
	app := s.cfg.application(a.App)
	if !found || app == nil || app.Provider == "" || a.RedirectURI != "" && !slices.Contains(app.RedirectURIs, a.RedirectURI) {
		s.reject(w, r, http.StatusBadRequest, "This sign-in has ended, or began in another browser. Allow cookies, go back to the application, and sign in again.")
		return
	}
	http.SetCookie(w, s.cookie(cookie, "", 0))
	p := s.providers[app.Provider]
	if r.URL.Path != p.Callback { // RFC 9700, section 4.4.2.2
		s.fail(w, r, &a, s.providerFailed(p, errors.New("the answer came to the callback_path of another provider")))
		return
	}
	// The gateway asks for the scope "groups" if the provider lists it. Keycloak lists the scopes of all its clients, so it may
	// still refuse it to this one.
	if answer.Get("error") == "invalid_scope" && len(p.Scopes) == 0 && !a.BasicScopes {
		p.log.Warn("the provider refused the scopes, so the gateway asks again without groups: set scopes")
		a.BasicScopes = true
		s.toProvider(w, r, &a)
		return
	} else if answer.Has("error") {
		s.fail(w, r, &a, s.providerRefused(p, answer.Get("error")))
		return
	}
	switch visitor, err := p.exchange(r.Context(), answer, &a); {
	case errors.Is(err, errCodeRefused) && !a.Repeated: // another gateway may have used the code, and died
		a.Repeated = true
		s.toProvider(w, r, &a)
	case err != nil:
		s.fail(w, r, &a, s.providerFailed(p, err))
	case !a.exceedsMaxAge(visitor.claims, s.now().Unix()):
		s.finishSignIn(w, r, app, &a, visitor)
	case a.prompts("none") || a.prompts("login"):
		s.fail(w, r, &a, s.unmet("login_required", "The last login at the provider is older than max_age allows. Sign out there, and sign in again."))
	default: // the provider has ignored max_age
		a.Prompt = strings.TrimSpace(a.Prompt + " login")
		s.toProvider(w, r, &a)
	}
}

// finishSignIn stores the person, starts a session, and gives the application a code.
func (s *Server) finishSignIn(w http.ResponseWriter, r *http.Request, app *Application, a *attempt, visitor *identity) {
	session, refusal := s.admit(r.Context(), app, a, visitor.claims)
	if refusal == nil && s.replaceSession(w, r, app, session) != nil {
		s.metrics.signIns.WithLabelValues("cluster-error").Inc()
		refusal = errTryLater
	}
	if refusal != nil {
		s.fail(w, r, a, refusal)
		return
	}
	s.metrics.signIns.WithLabelValues("ok").Inc()
	p := s.providers[app.Provider]
	if p.EndSession == "true" {
		s.keepHint(w, p, visitor.idToken)
	}
	if a.RedirectURI == "" {
		http.Redirect(w, r, a.ReturnTo, http.StatusSeeOther)
		return
	}
	session.Groups = p.groups(visitor.claims, app.Groups)
	c := code{Session: session, ID: rand.Text(), RedirectURI: a.RedirectURI, Nonce: a.Nonce, Challenge: a.Challenge}
	c.ACR, c.AMR = visitor.claims.methods()
	s.respond(w, r, a, map[string]string{"code": s.keys.encrypt(useCode, codeTTL, c)})
}

// admit returns a new session for the person with these claims, if they may sign in.
func (s *Server) admit(ctx context.Context, app *Application, a *attempt, c claims) (*session, *oauthError) {
	p := s.providers[app.Provider]
	subject, authTime := c.text(p.SubjectClaim), c.unixTime("auth_time")
	p.warnAbout(c)
	switch reason := p.refusal(c); {
	case subject == "" || len(subject) > cloakroom.MaxSourceBytes:
		return nil, s.providerFailed(p, fmt.Errorf("the claim %s is missing or too long", p.SubjectClaim))
	case reason != "":
		return nil, s.refuse(p, reason)
	case a.MaxAge != "" && authTime == 0: // OpenID Connect Core, section 3.1.2.1
		refusal := s.providerFailed(p, errors.New("the ID token has no auth_time, which max_age and self_erasure need: turn it on at the provider"))
		refusal.text = "This needs a recent login, but the provider does not say when you logged in. Contact the people who run this site."
		return nil, refusal
	case a.NeedsACR && !slices.Contains(strings.Fields(a.ACRValues), c.text("acr")):
		return nil, s.unmet("unmet_authentication_requirements", "The provider's acr is none of the essential values.")
	}
	nameFields := []string{"display_name"}
	if s.cfg.Mail != nil {
		nameFields = append(nameFields, s.cfg.Mail.NameField)
	}
	values, unverified := p.values(c, nameFields)
	for _, field := range unverified {
		s.metrics.refusedClaims.WithLabelValues(field).Inc()
		p.log.Warn("a claim was not stored", "field", field, "error", "it is unverified; for an address, see store_unverified_email")
	}
	id, err := s.store(ctx, app, a, client.Source{Issuer: p.Issuer, Subject: subject}, values)
	switch problem, _ := errors.AsType[*client.Problem](err); {
	case problem != nil && !problem.EraseAt.IsZero():
		return nil, s.awaitsErasure(p, problem.EraseAt)
	case errors.Is(err, errOtherPerson):
		return nil, s.unmet("login_required", "The person is not known here, or is not the one whom the request or the session names.")
	case errors.Is(err, cloakroom.ErrBlocked), errors.Is(err, cloakroom.ErrNotFound), errors.Is(err, cloakroom.ErrHeld):
		return nil, s.refuse(p, "the cluster does not let this person sign in: look for a blocked login or a restriction")
	case err != nil:
		s.clusterFailed("sign-in", err)
		s.metrics.signIns.WithLabelValues("cluster-error").Inc()
		return nil, errTryLater
	}
	var groups []string
	for _, rule := range s.cfg.Readers {
		if rule.Who.Provider == p.Name {
			groups = append(groups, rule.Who.Group)
		}
	}
	return &session{ID: rand.Text()[:sessionIDLen], App: app.ID, Provider: p.Name, Person: id, Groups: p.groups(c, groups),
		Started: s.now().Unix(), AuthTime: authTime}, nil
}

var errOtherPerson = errors.New("the source is not that of the expected person")

// findPerson finds or creates the person of a source. A silent renewal (prompt=none), or a request that names somebody, creates
// nobody: an open tab would otherwise store an erased person again. first is what a new person gets.
func (s *Server) findPerson(ctx context.Context, app *Application, a *attempt, source client.Source, first signInValue) (client.Deposited, error) {
	writer := s.cluster(roleSignIn, app)
	if a.Subject != "" || a.prompts("none") {
		known, err := writer.LookUp(ctx, source, app.Domain)
		if errors.Is(err, cloakroom.ErrNotFound) || err == nil && a.Subject != "" && a.Subject != known.ID.String() {
			err = errOtherPerson
		}
		return known, err
	}
	// A separate call stores the JWT claims, because this call never updates a person, and would fail if one claim were invalid.
	return writer.FindOrCreate(ctx, source, client.Subject{Domain: app.Domain, Fields: client.Fields{signInField: first.value()}})
}

// store finds or creates a person, and updates those of their values that the cluster accepts. It returns
// [cloakroom.ErrNotFound] for somebody who is restricted for the purpose sign-in.
func (s *Server) store(ctx context.Context, app *Application, a *attempt, source client.Source, values client.Fields) (cloakroom.Pseudonym, error) {
	writer := s.cluster(roleSignIn, app)
	first := newSignIn(s.now(), s.keys.encryptedBudgetKey(source))
	person, err := s.findPerson(ctx, app, a, source, first)
	if err != nil {
		return person.ID, err
	}
	stored, err := s.readSignIn(ctx, app, person.ID)
	if err != nil {
		return person.ID, err
	}
	if _, has := stored.Fields[signInField]; !has { // an imported person lacks this field until the first sign-in
		values[signInField] = first.value()
	} else if s.keys.budgetKey(parseSignIn(stored)) == "" {
		s.addBudgetKey(ctx, app, person.ID, first.budget)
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
	if isBadValue(err) || errors.Is(err, cloakroom.ErrHeld) { // a legal hold is never revealed, not even in the log
		err = nil
	}
	return person.ID, err
}

func isBadValue(err error) bool {
	return slices.ContainsFunc([]error{cloakroom.ErrSchema, cloakroom.ErrValueTaken, cloakroom.ErrTooLarge, cloakroom.ErrMalformed},
		func(kind error) bool { return errors.Is(err, kind) })
}

var errTryLater = &oauthError{http.StatusServiceUnavailable, "temporarily_unavailable", "Signing in is not possible now. Try again later."}

// refuse refuses a sign-in. The visitor and the application get the same answer whatever the reason is.
func (s *Server) refuse(p *provider, reason string) *oauthError {
	s.metrics.signIns.WithLabelValues("refused").Inc()
	p.log.Info("a sign-in was refused", "reason", reason)
	return &oauthError{http.StatusForbidden, "access_denied", "This account may not sign in here."}
}

// awaitsErasure refuses the sign-in of a person who awaits erasure, and tells them the day. Outside the default domain, the
// cluster may not tell the time.
func (s *Server) awaitsErasure(p *provider, date time.Time) *oauthError {
	refusal := s.refuse(p, "the person awaits erasure")
	refusal.status = http.StatusConflict
	refusal.text = "This account will be erased on " + date.UTC().Format("2 January 2006") +
		" (UTC), so you cannot sign in. To keep it, contact the people who run this site before then."
	return refusal
}

// unmet refuses a sign-in that does not meet the application's requirements.
func (s *Server) unmet(code, text string) *oauthError {
	s.metrics.signIns.WithLabelValues("refused").Inc()
	return badRequest(code, text)
}

func (s *Server) providerFailed(p *provider, err error) *oauthError {
	s.metrics.signIns.WithLabelValues("provider-error").Inc()
	p.log.Error("a sign-in failed at the provider", "error", err)
	return &oauthError{http.StatusBadGateway, "server_error", "The provider gave no valid answer. Try again later. The log of the gateway has the cause."}
}

// providerRefused passes on the codes that an application can act on. It drops the description, which may name the person.
func (s *Server) providerRefused(p *provider, code string) *oauthError {
	if !slices.Contains([]string{"access_denied", "login_required", "consent_required", "interaction_required", "account_selection_required",
		"unmet_authentication_requirements"}, code) {
		return s.providerFailed(p, errors.New("the provider answered with "+errorCode(code)))
	}
	s.metrics.signIns.WithLabelValues("refused").Inc()
	p.log.Info("a sign-in was refused", "reason", "the provider answered with "+code)
	return &oauthError{http.StatusForbidden, code, "The provider did not sign you in."}
}
