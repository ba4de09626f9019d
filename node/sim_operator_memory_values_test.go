package node_test

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// valueChecks makes changes that no crash may undo, although no backup has them: a login gets its pseudonym, and a
// field is cleared. It calls the first machine, while the cluster is well.
type valueChecks struct {
	*lossChecks
	withEmail []cloakroom.Pseudonym // their email is yet to be cleared
	cleared   []cloakroom.Pseudonym
	logins    []cloakroom.Pseudonym // by the login's number
}

// storeEmails stores people whose email the next backup will have.
func (c *valueChecks) storeEmails(count int) {
	for i := range count {
		fields := client.Fields{"display_name": client.Text(siteName), "email": client.Text(fmt.Sprintf("ada%d@example.org", i))}
		c.mustCall("a deposit", func(ctx context.Context, api *client.Client) error {
			d, err := api.Deposit(ctx, client.Subject{Fields: fields, IdempotencyKey: fmt.Sprint("email-", i)})
			if err == nil {
				c.withEmail = append(c.withEmail, d.ID)
			}
			return err
		})
	}
}

// change signs new people in, and clears an email by leaving it out, which is no erasure.
func (c *valueChecks) change() {
	for range siteShards {
		c.logins = append(c.logins, c.signIn(len(c.logins)))
	}
	id := c.withEmail[len(c.cleared)]
	c.mustCall("clearing an email", func(ctx context.Context, api *client.Client) error {
		_, err := api.Put(ctx, client.Subject{ID: id, Fields: client.Fields{"display_name": client.Text(siteName)}})
		return err
	})
	c.cleared = append(c.cleared, id)
}

// check fails if a login has another pseudonym, or a cleared email is back.
func (c *valueChecks) check() {
	for number, want := range c.logins {
		if c.signIn(number) != want {
			c.failOnce("login %d has another pseudonym", number)
		}
	}
	c.mustCall("reading the cleared emails", func(ctx context.Context, api *client.Client) error {
		answer, err := api.Resolve(ctx, c.cleared, client.Query{Fields: []string{"email"}, Level: cloakroom.Linearizable})
		if err != nil {
			return err
		}
		for _, id := range c.cleared {
			if len(answer.Subjects[id]) > 0 {
				c.failOnce("a cleared email is back")
			}
		}
		return nil
	})
}

func (c *valueChecks) signIn(number int) (id cloakroom.Pseudonym) {
	login := client.Source{Issuer: "https://login.example.org", Subject: fmt.Sprint(number)}
	c.mustCall("a sign-in", func(ctx context.Context, api *client.Client) error {
		d, err := api.FindOrCreate(ctx, login, client.Subject{Fields: client.Fields{"display_name": client.Text(siteName)}})
		id = d.ID
		return err
	})
	return id
}

// mustCall repeats a request a few times, since a shard may be changing its leader.
func (c *valueChecks) mustCall(what string, request func(context.Context, *client.Client) error) {
	var err error
	for range 10 {
		err = c.call(commandTimeout, func(ctx context.Context) error { return request(ctx, c.machines[0].api) })
		if err == nil {
			return
		}
		c.pass(time.Second)
	}
	c.t.Fatalf("%s fails: %v", what, err)
}
