package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/client"
)

var (
	errNoSession = errors.New("nobody is logged in")
	errOtherUser = errors.New("the form is for another user")
)

type server struct {
	shop     *Shop
	sessions sync.Map // from a cookie's value to a User
	deleted  sync.Map // from a cookie's value to the id of the user who has deleted their account with it
}

func newHandler(shop *Shop) http.Handler {
	s, mux := &server{shop: shop}, http.NewServeMux()
	mux.Handle("GET /{$}", s.route(s.home))
	// With GET, the name would be in the URL, and so in access logs and the browser's history.
	mux.Handle("POST /search", s.route(s.home))
	mux.Handle("POST /sign-up", s.form(s.signUp))
	mux.Handle("POST /log-in", s.form(s.logIn))
	mux.Handle("POST /log-out", s.form(s.logOut))
	mux.Handle("POST /edit", s.form(s.edit))
	mux.Handle("POST /delete", s.route(s.deleteAccount))
	mux.Handle("GET /style.css", http.FileServerFS(files))
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		(&page{Errors: map[string]string{"": "There is no such page."}}).send(w, http.StatusNotFound)
	})
	return http.NewCrossOriginProtection().Handler(mux)
}

// form is a route that redirects to the home page when it has succeeded.
func (s *server) form(handle func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return s.route(func(w http.ResponseWriter, r *http.Request) error {
		if err := handle(w, r); err != nil {
			return err
		}
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return nil
	})
}

// route answers an error with a message.
func (s *server) route(handle func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if parseForm(r) != nil {
			s.refuse(w, r, cloakroom.ErrMalformed)
		} else if err := handle(w, r); err != nil {
			s.refuse(w, r, err)
		}
	}
}

// parseForm trims the spaces around every value but a password.
func parseForm(r *http.Request) error {
	err := r.ParseForm()
	for name := range r.PostForm {
		if name != "password" {
			r.PostForm.Set(name, strings.TrimSpace(r.PostForm.Get(name)))
		}
	}
	return err
}

// refuse shows the form again with a message, or only the message if the form's account is not the visitor's.
func (s *server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	action := r.URL.Path
	status, message := explain(action, err)
	p := page{Guest: action == "/sign-up" || action == "/log-in"}
	if user, loggedIn := s.user(r); loggedIn && !p.Guest && !errors.Is(err, errOtherUser) {
		p = s.failedAccount(r, user, status)
	}
	p.Errors = map[string]string{action: message}
	if !errors.Is(err, cloakroom.ErrVersion) {
		p.Typed = map[string]url.Values{action: r.PostForm}
	}
	p.send(w, status)
}

// failedAccount returns as much of the account's page as can be read.
// It needs no node, because the list falls back to labels.
func (s *server) failedAccount(r *http.Request, user User, status int) page {
	p := page{UserID: user.ID, Search: r.PostFormValue("q")}
	var err error
	if status != http.StatusServiceUnavailable {
		if p.Me, err = s.shop.Profile(r.Context(), user); errors.Is(err, cloakroom.ErrNotFound) {
			return page{}
		}
	}
	if p.Names, err = s.customers(r, user, ""); err != nil {
		log.Print(err) // the visitor is told the first error
	}
	return p
}

func (s *server) home(w http.ResponseWriter, r *http.Request) error {
	p, err := s.account(r, r.PostFormValue("q"))
	if errors.Is(err, errNoSession) || errors.Is(err, cloakroom.ErrNotFound) {
		p = page{Guest: true}
	} else if err != nil {
		return err
	}
	p.send(w, http.StatusOK)
	return nil
}

func (s *server) account(r *http.Request, search string) (p page, err error) {
	user, loggedIn := s.user(r)
	if !loggedIn {
		return p, errNoSession
	}
	p = page{UserID: user.ID, Search: search}
	if p.Me, err = s.shop.Profile(r.Context(), user); err == nil {
		p.Names, err = s.customers(r, user, search)
	}
	return p, err
}

func (s *server) customers(r *http.Request, viewer User, search string) ([]string, error) {
	return s.shop.Customers(client.WithActor(r.Context(), fmt.Sprint("user-", viewer.ID)), search)
}

func (s *server) signUp(w http.ResponseWriter, r *http.Request) error {
	if r.PostFormValue("password") == "" {
		return fmt.Errorf("the password is empty: %w", cloakroom.ErrMalformed)
	}
	user, err := s.shop.SignUp(r.Context(), fieldsOf(r.PostForm), r.PostFormValue("password"), r.PostFormValue("key"))
	if err == nil {
		s.startSession(w, user)
	}
	return err
}

func (s *server) logIn(w http.ResponseWriter, r *http.Request) error {
	user, err := s.shop.LogIn(r.Context(), r.PostFormValue("email"), r.PostFormValue("password"))
	if err == nil {
		s.startSession(w, user)
	}
	return err
}

func (s *server) logOut(_ http.ResponseWriter, r *http.Request) error {
	s.sessions.Delete(sessionID(r))
	return nil
}

func (s *server) edit(_ http.ResponseWriter, r *http.Request) error {
	user, err := s.formUser(r)
	if err != nil {
		return err
	}
	return s.shop.Edit(r.Context(), user, r.PostForm)
}

func (s *server) deleteAccount(w http.ResponseWriter, r *http.Request) error {
	user, err := s.formUser(r)
	if err == nil {
		// At a double click, the browser gives up the first request. Its session must still end.
		if err := s.shop.DeleteAccount(context.WithoutCancel(r.Context()), user); err != nil {
			return err
		}
		s.deleted.Store(sessionID(r), r.PostFormValue("user"))
		s.sessions.Delete(sessionID(r))
	} else if id, _ := s.deleted.Load(sessionID(r)); id != r.PostFormValue("user") { // a second click is confirmed too
		return err
	}
	(&page{Deleted: true}).send(w, http.StatusOK)
	return nil
}

// formUser returns who is logged in. It refuses the form of an old tab, whose page showed another customer.
func (s *server) formUser(r *http.Request) (User, error) {
	user, loggedIn := s.user(r)
	if !loggedIn {
		return User{}, errNoSession
	}
	if r.PostFormValue("user") != strconv.Itoa(user.ID) {
		return User{}, errOtherUser
	}
	return user, nil
}

func (s *server) startSession(w http.ResponseWriter, user User) {
	id := rand.Text()
	s.sessions.Store(id, user)
	http.SetCookie(w, &http.Cookie{Name: "session", Value: id, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func (s *server) user(r *http.Request) (User, bool) {
	value, _ := s.sessions.Load(sessionID(r))
	user, found := value.(User)
	return user, found
}

func sessionID(r *http.Request) string {
	if cookie, err := r.Cookie("session"); err == nil {
		return cookie.Value
	}
	return ""
}
