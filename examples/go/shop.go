package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/url"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// fieldNames are the fields of schema.yaml that the forms ask for.
var fieldNames = []string{"display_name", "email"}

var required = map[string]bool{"display_name": true, "email": true}

var (
	errLogin    = errors.New("wrong address or password")
	errNotSaved = errors.New("nothing was saved")
)

// Shop keeps the accounts in its database, and the customers' personal values in Cloakroom.
type Shop struct {
	DB     *sql.DB
	People *client.Client
}

// User is a row of the table users.
type User struct {
	ID        int
	Pseudonym cloakroom.Pseudonym
}

// SignUp creates an account. A form that is sent again finds its row, so the password is checked.
func (s *Shop) SignUp(ctx context.Context, fields client.Fields, password, formKey string) (User, error) {
	const insert = "INSERT INTO users (pseudonym, password_hash) VALUES (?, ?) ON CONFLICT (pseudonym) DO NOTHING"
	var pseudonym cloakroom.Pseudonym
	err := s.People.SignUp(ctx, fields, formKey, func(id cloakroom.Pseudonym) error {
		pseudonym = id
		_, err := s.DB.ExecContext(ctx, insert, id, hash(password))
		return err
	})
	var lost *client.ClaimError
	if errors.As(err, &lost) && errors.Is(err, cloakroom.ErrValueTaken) {
		err = errors.Join(err, s.discard(context.WithoutCancel(ctx), lost.ID))
	}
	if err != nil {
		return User{}, err
	}
	return s.checkPassword(ctx, pseudonym, password)
}

// discard removes a sign-up whose address another form has taken at the same moment.
func (s *Shop) discard(ctx context.Context, id cloakroom.Pseudonym) error {
	if _, err := s.People.ScheduleErasure(ctx, id, ""); err != nil {
		return err
	}
	_, err := s.DB.ExecContext(ctx, "DELETE FROM users WHERE pseudonym = ?", id)
	return err
}

// ClaimRecent completes the sign-ups that a crash has interrupted after their commit.
func (s *Shop) ClaimRecent(ctx context.Context) error {
	ids, err := column[cloakroom.Pseudonym](s.DB.QueryContext(ctx, "SELECT pseudonym FROM users WHERE created > datetime('now', '-30 days')"))
	if err != nil {
		return err
	}
	done, err := s.People.ClaimAll(ctx, ids)
	if err != nil {
		return err
	}
	failed := slices.Concat(done.ValueTaken, done.Unavailable)
	for _, id := range done.Missing {
		// A deleted account is missing too, but is no loss.
		if erasure, err := s.People.ErasureStatus(ctx, id, ""); err != nil || erasure.State != "scheduled" && erasure.State != "erased" {
			failed = append(failed, id)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("some recent users were not claimed: %v", failed)
	}
	return nil
}

// LogIn returns errLogin for a wrong address or password, and another error during an outage.
func (s *Shop) LogIn(ctx context.Context, email, password string) (User, error) {
	search := client.Search{Field: "email", Equals: email, Purpose: "login", Level: cloakroom.Linearizable}
	pseudonym, _, err := s.People.FindOne(ctx, search)
	if err != nil {
		return User{}, err
	}
	return s.checkPassword(ctx, pseudonym, password) // the zero Pseudonym is NULL, and matches no row
}

func (s *Shop) checkPassword(ctx context.Context, pseudonym cloakroom.Pseudonym, password string) (User, error) {
	user := User{Pseudonym: pseudonym}
	var stored []byte
	err := s.DB.QueryRowContext(ctx, "SELECT id, password_hash FROM users WHERE pseudonym = ?", pseudonym).Scan(&user.ID, &stored)
	if errors.Is(err, sql.ErrNoRows) || err == nil && !matches(password, stored) {
		return User{}, errLogin
	}
	return user, err
}

// Customers returns the names of the newest customers, or of those whose name contains text.
func (s *Shop) Customers(ctx context.Context, text string) ([]string, error) {
	ids, err := s.find(ctx, text)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	names, err := s.People.Names(ctx, ids, "display_name", "Customer", client.Query{})
	if err != nil {
		log.Print(err) // no error holds a value or a token
	}
	return names, nil
}

func (s *Shop) find(ctx context.Context, text string) ([]string, error) {
	if text == "" {
		return column[string](s.DB.QueryContext(ctx, "SELECT pseudonym FROM users ORDER BY id DESC LIMIT 50"))
	}
	hits, err := s.People.Search(ctx, client.Search{Field: "display_name", Contains: text, Order: client.Ascending, Limit: 50})
	if err != nil {
		return nil, err
	}
	list, err := json.Marshal(hits.IDs)
	if err != nil {
		return nil, err
	}
	// A sign-up that failed can leave a person without a row.
	return column[string](s.DB.QueryContext(ctx, "SELECT pseudonym FROM json_each(?) JOIN users ON pseudonym = value ORDER BY key", string(list)))
}

// Profile returns the customer's version and the fields that the shop may read.
// It fails with [cloakroom.ErrNotFound] if they are restricted or have left.
func (s *Shop) Profile(ctx context.Context, user User) (url.Values, error) {
	query := client.Query{Fields: fieldNames}
	person, err := s.People.Get(ctx, user.Pseudonym, query)
	if err != nil {
		return nil, err
	}
	query.Form, query.Level = "plain", cloakroom.Linearizable // Get does not say whether its values are masked, but this read then fails
	if _, err := s.People.Resolve(ctx, []cloakroom.Pseudonym{user.Pseudonym}, query); err != nil {
		return nil, err
	}
	me := url.Values{"version": {person.Version}}
	for _, name := range fieldNames {
		withheld := slices.Contains(person.Withheld, name) || slices.Contains(person.Withheld, "*")
		if value, found := person.Fields[name]; found || !withheld {
			me.Set(name, value.Text())
		}
	}
	return me, nil
}

// Edit saves the fields that the customer has changed. It fails if the form's version is out of date.
func (s *Shop) Edit(ctx context.Context, user User, form url.Values) error {
	me, err := s.Profile(ctx, user)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotSaved, err)
	}
	changed := fieldsOf(form)
	for name := range changed {
		if !form.Has(name) || form.Get(name) == me.Get(name) {
			delete(changed, name)
		}
	}
	if len(changed) > 0 {
		_, err = s.People.Patch(ctx, user.Pseudonym, form.Get("version"), changed)
	}
	return err
}

// fieldsOf reads a form. An empty input erases an optional field, and the node refuses it for a required one.
func fieldsOf(form url.Values) client.Fields {
	fields := client.Fields{}
	for _, name := range fieldNames {
		fields[name] = client.Null()
		if text := form.Get(name); text != "" || required[name] {
			fields[name] = client.Text(text)
		}
	}
	return fields
}

// DeleteAccount keeps the row, so that the customer can log in again if the erasure is cancelled.
func (s *Shop) DeleteAccount(ctx context.Context, user User) error {
	_, err := s.People.ScheduleErasure(ctx, user.Pseudonym, "")
	return err
}
