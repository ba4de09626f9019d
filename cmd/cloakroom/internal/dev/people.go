package dev

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
	"cloakroom/internal/people"
	"cloakroom/internal/wait"
)

// addPeople deposits the sample people that --people asks for.
func addPeople(ctx context.Context, dialer *connect.Dialer, opts *options, url string, token []byte) error {
	if opts.people == 0 {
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
	lacking := map[string]string{"display_name": "text", "email": "email", "phone": "phone", "birth_date": "date", "address": "json"}
	all := len(lacking)
	for _, f := range schema.Fields {
		if lacking[f.Name] == f.Type {
			delete(lacking, f.Name)
		}
	}
	if len(lacking) == all {
		return cli.Usagef("--people: the schema declares none of display_name, email, phone, birth_date and address with its usual type")
	}
	return depositPeople(ctx, server, samples{generator, lacking}, opts.people)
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
	lacking   map[string]string
}

func (s samples) subject(i uint64) client.Subject {
	p := s.generator.Person(i)
	fields := client.Fields{
		"display_name": client.Text(p.DisplayName), "email": client.Text(p.Email), "phone": client.Text(p.Phone),
		"birth_date": client.Text(p.BirthDate), "address": client.JSON([]byte(p.Address)),
	}
	for name := range s.lacking {
		delete(fields, name)
	}
	return client.Subject{ID: s.generator.ID(i), Fields: fields}
}

const (
	peopleBatch        = 500
	peopleSenders      = 4
	peopleBatchTimeout = time.Minute // for one batch, elections included
)

// depositPeople deposits the first n sample people, several batches at a time.
func depositPeople(ctx context.Context, server *client.Client, generator samples, n int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var senders sync.WaitGroup
	for range peopleSenders {
		senders.Go(func() { // ends when all people are deposited or a batch has failed
			for ctx.Err() == nil {
				from := int(next.Add(peopleBatch)) - peopleBatch
				if from >= n {
					return
				}
				if err := depositRange(ctx, server, generator, from, min(n, from+peopleBatch)); err != nil {
					cancel(fmt.Errorf("deposit people: %w", err))
				}
			}
		})
	}
	senders.Wait()
	return context.Cause(ctx)
}

// depositRange deposits the sample people from index from up to to. Their ids are fixed, so the
// batch can be repeated safely after a leader change.
func depositRange(ctx context.Context, server *client.Client, generator samples, from, to int) error {
	batch := make([]client.Subject, to-from)
	for i := range batch {
		batch[i] = generator.subject(uint64(from + i))
	}
	for until := time.Now().Add(peopleBatchTimeout); ; {
		results, err := server.DepositBatch(ctx, batch)
		if half := (from + to) / 2; (errors.Is(err, cloakroom.ErrTooLarge) || errors.Is(err, client.ErrTooManySlow)) && half > from { // small buffers, or slow fields
			return errors.Join(depositRange(ctx, server, generator, from, half), depositRange(ctx, server, generator, half, to))
		}
		for i := range results {
			if err == nil {
				err = results[i].Err
			}
		}
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) && !errors.Is(err, cloakroom.ErrUnavailable) && !errors.Is(err, cloakroom.ErrOverloaded) || time.Now().After(until) {
			return err
		}
		if err := wait.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}
