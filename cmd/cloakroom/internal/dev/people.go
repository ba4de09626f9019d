package dev

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/people"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

// addPeople deposits the sample people that --people or --people-from asks for.
func addPeople(ctx context.Context, env *cli.Env, dialer *connect.Dialer, opts *options, url string, token []byte) error {
	if opts.people == 0 && opts.peopleFrom == "" {
		return nil
	}
	server, err := opts.client(client.Config{Addr: url, Timeout: dialer.Timeout}, token)
	if err != nil {
		return err
	}
	defer server.Close()
	generator, err := people.New(people.Config{Seed: 1})
	if err != nil {
		return err
	}
	schema, err := server.Schema(ctx)
	if err != nil {
		return err
	}
	if opts.peopleFrom != "" {
		return opts.inventPeople(ctx, env.Err, server, generator, schema.Fields)
	}
	lacking := map[string]fieldtype.Type{
		"display_name": fieldtype.Text, "email": fieldtype.Email, "phone": fieldtype.Phone, "birth_date": fieldtype.Date, "address": fieldtype.JSON,
	}
	all := len(lacking)
	for _, f := range schema.Fields {
		if lacking[f.Name] == fieldtype.Type(f.Type) {
			delete(lacking, f.Name)
		}
	}
	if len(lacking) == all {
		return cli.Usagef("--people: the schema declares none of display_name, email, phone, birth_date and address with its usual type")
	}
	opts.deposited, err = depositPeople(ctx, server, samples{generator, lacking}.subject, opts.people)
	return err
}

// client returns a client of this dev process.
func (opts *options) client(cfg client.Config, token []byte) (_ *client.Client, err error) {
	if cfg.Token, err = client.NewToken(token); err != nil {
		return nil, err
	}
	if opts.tls {
		cfg.CACert = opts.caOut
	}
	return client.New(cfg)
}

// samples generates made-up people. It leaves out the fields that the schema lacks.
type samples struct {
	generator *people.People
	lacking   map[string]fieldtype.Type
}

func (s samples) subject(i uint64) []byte {
	p := s.generator.Person(i)
	fields := map[string]any{"display_name": p.DisplayName, "email": p.Email, "phone": p.Phone, "birth_date": p.BirthDate, "address": json.RawMessage(p.Address)}
	for name := range s.lacking {
		delete(fields, name)
	}
	item, _ := json.Marshal(map[string]any{"id": s.generator.ID(i), "fields": fields}) // the address is valid JSON
	return item
}

const (
	peopleBatch        = 2000 // as in an import
	peopleSenders      = 4
	peopleBatchTimeout = time.Minute // for one batch, elections included
)

// depositPeople deposits the first n sample people, several batches at a time. subject returns the JSON of one, or nil to skip them.
func depositPeople(ctx context.Context, server *client.Client, subject func(uint64) []byte, n int) (int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, count atomic.Int64
	var senders sync.WaitGroup
	for range peopleSenders {
		senders.Go(func() { // ends when all people are deposited or a batch has failed
			for ctx.Err() == nil {
				from := int(next.Add(peopleBatch)) - peopleBatch
				if from >= n {
					return
				}
				batch := make([][]byte, 0, peopleBatch)
				for i := from; i < min(n, from+peopleBatch); i++ {
					if s := subject(uint64(i)); s != nil {
						batch = append(batch, s)
					}
				}
				count.Add(int64(len(batch)))
				if err := depositBatch(ctx, server, batch); err != nil {
					cancel(fmt.Errorf("deposit people: %w", err))
				}
			}
		})
	}
	senders.Wait()
	return count.Load(), context.Cause(ctx)
}

// depositBatch deposits sample people. Their ids are fixed, so the
// batch can be repeated safely after a leader change.
func depositBatch(ctx context.Context, server *client.Client, batch [][]byte) error {
	for until := time.Now().Add(peopleBatchTimeout); len(batch) > 0; {
		var refused error
		body := fmt.Appendf(nil, `{"subjects":[%s]}`, bytes.Join(batch, []byte(",")))
		err := server.DepositBatchJSON(ctx, rand.Text(), body, len(batch), func(_ int, d client.Deposited) {
			if refused == nil {
				refused = d.Err
			}
		})
		// The node's buffers may be small, or the schema may have slow fields.
		tooLarge := errors.Is(err, cloakroom.ErrTooLarge) || errors.Is(err, client.ErrTooManySlow)
		if half := len(batch) / 2; tooLarge && half > 0 {
			return errors.Join(depositBatch(ctx, server, batch[:half]), depositBatch(ctx, server, batch[half:]))
		}
		if err == nil {
			err = refused
		}
		temporary := errors.Is(err, cloakroom.ErrOutcomeUnknown) ||
			errors.Is(err, cloakroom.ErrUnavailable) ||
			errors.Is(err, cloakroom.ErrOverloaded)
		if !temporary || time.Now().After(until) {
			return err
		}
		if err := wait.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
