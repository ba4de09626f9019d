package client

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"cloakroom"
)

// minFormKey is the length from which a form's key can be random enough.
const minFormKey = 16

// ClaimError is the error of a [Client.SignUp] whose row is committed, but whose claim has failed. If it matches
// [cloakroom.ErrValueTaken], another form has won the race for a unique value, so delete the row and schedule the
// erasure. Otherwise claim the person later.
type ClaimError struct {
	ID  cloakroom.Pseudonym // of the row
	Err error
}

// Error returns the text of Err, which never holds the pseudonym.
func (e *ClaimError) Error() string { return "sign up: the row is committed: " + e.Err.Error() }

// Unwrap returns Err.
func (e *ClaimError) Unwrap() error { return e.Err }

// SignUp stores a new person, calls commit to store their pseudonym in your database, and then makes the person permanent.
//
// key must be random for each form that you render, as from [crypto/rand.Text]. A form that is sent twice with the same values
// gives one person, and commit runs twice with one pseudonym. So make that column unique, and let commit accept its own row.
// If commit fails, SignUp returns that error, and the person's unique values stay free.
//
// The error matches [cloakroom.ErrValueTaken] if somebody else has a unique value. After the commit, it is a [*ClaimError].
// In case your program dies before the claim, pass your recent rows to [Client.ClaimAll] at each start and once a day.
func (c *Client) SignUp(ctx context.Context, fields Fields, key string, commit func(cloakroom.Pseudonym) error) error {
	if len(key) < minFormKey {
		return fmt.Errorf("sign up: the form's key needs at least %d random characters: %w", minFormKey, cloakroom.ErrMalformed)
	}
	body, err := encodeWith(fields, fields) // encoding/json sorts the names
	if err != nil {
		return fmt.Errorf("sign up: %w", err)
	}
	// The values are part of the idempotency key, because a visitor may correct one and send the same form again.
	// The form's key is never sent, so that key reveals none of them. Sealed values need it in the form of a UUID.
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(body)
	idempotencyKey := cloakroom.Pseudonym(mac.Sum(nil))
	idempotencyKey.SetRandomForm()
	person, err := c.Deposit(ctx, Subject{Fields: fields, Provisional: DefaultProvisional, IdempotencyKey: idempotencyKey.String()})
	if err != nil {
		return err
	}
	if err := commit(person.ID); err != nil {
		return err
	}
	if err := c.claimAfterCommit(ctx, person.ID); err != nil {
		return &ClaimError{person.ID, err}
	}
	return nil
}

// claimAfterCommit goes on when ctx ends, because a browser cancels the first request of a double click. It repeats the claim if the
// person's shard did not answer. [Client.Claim] itself repeats a request that failed.
func (c *Client) claimAfterCommit(ctx context.Context, id cloakroom.Pseudonym) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
	defer cancel()
	for try, pause := 0, firstPause; ; try, pause = try+1, min(2*pause, maxPause) {
		err := c.Claim(ctx, id)
		if !errors.Is(err, errNotClaimed) || try >= c.cfg.Retries || c.cfg.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
