package importer

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/problem"
)

func TestAnUpdateSendsItsTTLAndOutlastsAShortOutage(t *testing.T) {
	for _, c := range []struct {
		members  string
		failures int
		sent     client.Change
		want     Summary
	}{
		{``, 2, client.Change{TTL: time.Hour}, Summary{Read: 1, Updated: 1}},
		{``, maxAttempts, client.Change{TTL: time.Hour}, Summary{Read: 1, Unknown: 1}},
		{`,"ttl":"1d12h"`, 0, client.Change{TTL: 36 * time.Hour}, Summary{Read: 1, Updated: 1}},
		{`,"ttl":{"city":"1m"}`, 0, client.Change{FieldTTL: map[string]time.Duration{"city": time.Minute}}, Summary{Read: 1, Updated: 1}},
		{`,"ttl":"0s"`, 0, client.Change{}, Summary{Read: 1, Rejected: 1}},
		{`,"ttl":{"city":5}`, 0, client.Change{}, Summary{Read: 1, Rejected: 1}},
	} {
		text := `{"id":"00000000-0000-4000-8000-000000000001","fields":{"city":"Kiel","address":null}` + c.members + "}\n"
		file, err := rows.Open(strings.NewReader(text), rows.Config{Fields: []string{"city", "address"}, JSON: []bool{false, true}, Key: "id"})
		if err != nil {
			t.Fatal(err)
		}
		imp, err := New(Config{
			Server: new(client.Client), File: file, Key: "id", Fields: []Field{{Name: "city"}, {Name: "address"}}, TTL: "1h0m0s",
			Sleep: func(context.Context, time.Duration) error { return nil },
			Update: func(_ context.Context, _ cloakroom.Pseudonym, got client.Change) (client.Deposited, error) {
				if len(got.Fields) != 1 || got.TTL != c.sent.TTL || !maps.Equal(got.FieldTTL, c.sent.FieldTTL) {
					t.Errorf("%s: got %v, want only the city, with %v", c.members, got, c.sent)
				}
				if c.failures--; c.failures >= 0 {
					return client.Deposited{}, &client.Problem{Status: http.StatusGatewayTimeout}
				}
				return client.Deposited{}, nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := imp.Run(t.Context()); got != c.want || (err == nil) != (got.Updated == 1) {
			t.Errorf("%s: got %+v, %v, want %+v", c.members, got, err, c.want)
		}
	}
}

func TestAnUpdateCanBeTriedAgainAfterAnUnknownOutcome(t *testing.T) {
	for _, next := range []error{&client.Problem{Status: http.StatusGatewayTimeout}, &client.UnreachableError{Err: io.ErrUnexpectedEOF}} {
		file, err := rows.Open(strings.NewReader("id,city\n00000000-0000-4000-8000-000000000001,Kiel\n"),
			rows.Config{Fields: []string{"city"}, JSON: []bool{false}, Key: "id"})
		if err != nil {
			t.Fatal(err)
		}
		imp, err := New(Config{
			Server: new(client.Client), File: file, Key: "id", Fields: []Field{{Name: "city"}},
			Sleep: func(context.Context, time.Duration) error { return nil },
			Update: func(context.Context, cloakroom.Pseudonym, client.Change) (client.Deposited, error) {
				failure := next
				next = &client.Problem{Status: http.StatusServiceUnavailable}
				return client.Deposited{}, failure
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if summary, err := imp.Run(t.Context()); !problem.Temporary(err) || summary.Unknown != 1 {
			t.Errorf("got %+v, %v, want one unknown row and a temporary error", summary, err)
		}
	}
}

func TestAnUnansweredRequestCountsAsAnUnknownOutcome(t *testing.T) {
	var imp Importer
	imp.noteOutcome(&client.UnreachableError{Err: io.ErrUnexpectedEOF})
	if !errors.Is(imp.uncertain, cloakroom.ErrOutcomeUnknown) {
		t.Errorf("got %v, want an unknown outcome", imp.uncertain)
	}
}
