package dev

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cloakroom/client"
	"cloakroom/client/clienttest"
	"cloakroom/internal/people"
)

// Each of five nodes that share 8 MiB of locked memory takes a body of 128 KiB.
func TestSamplePeopleFitSmallRequestBuffers(t *testing.T) {
	node := clienttest.Start(t)
	node.LimitBody(128 << 10)
	token, _ := client.NewToken([]byte(clienttest.Token))
	server, err := client.New(client.Config{Addr: node.URL, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	generator, _ := people.New(people.Config{Seed: 1})
	if _, err := depositPeople(t.Context(), server, samples{generator: generator}.subject, 1000); err != nil || len(node.Subjects()) != 1000 {
		t.Errorf("got %d people and %v, want 1000", len(node.Subjects()), err)
	}
}

// A batch is repeated after a leader change. That is safe, because the sample people have fixed ids.
func TestABatchOfSamplePeopleIsRetriedAfterAnUnknownOutcome(t *testing.T) {
	server := clienttest.Start(t)
	var calls atomic.Int64
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		if calls.Add(1) > 1 {
			return false
		}
		fmt.Fprint(w, `{"results":[{"id":"00000000-0000-4000-8000-00000000000a","version":"0000000000000001"},
			{"id":"00000000-0000-4000-8000-00000000000b","problem":{"type":"/problems/outcome-unknown","title":"unknown","status":504}}]}`)
		return true
	})
	token, err := client.NewToken([]byte(clienttest.Token))
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{Addr: server.URL, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	generator, err := people.New(people.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := depositPeople(t.Context(), c, samples{generator: generator}.subject, 2); err != nil || calls.Load() != 2 {
		t.Errorf("%d calls, %v", calls.Load(), err)
	}
}

func TestFieldsWithoutABelievableValueAreNamed(t *testing.T) {
	generator, _ := people.New(people.Config{Seed: 1})
	for field, wantEmpty := range map[string]bool{
		"gender text": true, "phone_type text": true, "email_format text": true, "last_login text": true,
		"street_number text": true, "height json": true, "ip_address json": true, "address_verified json": true,
		"phone_home text": false, "address_line_2 text": false, "country_code text": false, "email_address text": false,
		"display_name text": false, "billing_address json": false, "born date": false,
	} {
		name, kind, _ := strings.Cut(field, " ")
		schema := []client.SchemaField{{Name: name, Type: kind, MaxBytes: 256}}
		var notes strings.Builder
		if err := new(options).inventPeople(t.Context(), &notes, nil, generator, schema); err != nil {
			t.Fatal(err)
		}
		value := generator.Inventor(people.Field{Name: name, Type: kind, MaxBytes: 256})(generator.ID(1))
		if named := strings.HasPrefix(notes.String(), name+" stays empty"); named != wantEmpty || (value == "") != wantEmpty {
			t.Errorf("%s: got %q and the note %q, want empty: %v", field, value, notes.String(), wantEmpty)
		}
	}
}
