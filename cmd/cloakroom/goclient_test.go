package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/clienttest"
)

var byName = client.Query{Fields: []string{"display_name"}}

func named(name string) client.Subject {
	return client.Subject{Fields: client.Fields{"display_name": client.Text(name)}}
}

// TestMain has put the program on PATH, where StartNode finds it.
func TestGoClientReturnsAPartialPageAndListsIDsOverTheBudget(t *testing.T) {
	t.Parallel()
	node := clienttest.StartNode(t, clienttest.NodeConfig{Budgets: []string{"1/1h"}})
	people, err := node.Client.DepositBatch(t.Context(), []client.Subject{named("Ada"), named("Bo")})
	must(t, err)
	c, err := client.New(client.Config{Addr: node.Addr, Token: node.Token, PartialBudget: true})
	must(t, err)
	defer c.Close()
	ada, bo := people[0].ID.String(), strings.ToUpper(people[1].ID.String())
	if _, err := c.ResolveText(t.Context(), []string{ada}, byName); err != nil {
		t.Fatal(err)
	}
	page, err := c.ResolveText(t.Context(), []string{ada, bo}, byName)
	if err != nil || page.Name(ada, "display_name", "Guest") != "Ada" || !slices.Equal(page.OverBudget, []string{bo}) || len(page.Missing) > 0 {
		t.Errorf("got %+v, %v; want Ada, and Bo over the budget", page, err)
	}
}

func TestGoClientsErrorForALoginDuringTheDelayLetsASiteKeepTheAccount(t *testing.T) {
	t.Parallel()
	c := clienttest.StartNode(t, clienttest.NodeConfig{Safe: true}).Client
	source := client.Source{Issuer: "https://id.example", Subject: "kim"}
	kim, err := c.FindOrCreate(t.Context(), source, named("Kim"))
	must(t, err)
	scheduled, err := c.ScheduleErasure(t.Context(), kim.ID, "")
	must(t, err)

	_, err = c.FindOrCreate(t.Context(), source, named("Kim"))
	refusal, ok := errors.AsType[*client.Problem](err)
	if !ok || !errors.Is(err, cloakroom.ErrErased) || !refusal.EraseAt.Equal(scheduled.EraseAt) || refusal.ID != kim.ID {
		t.Fatalf("got %#v, want the date %v and Kim's pseudonym", refusal, scheduled.EraseAt)
	}
	var log strings.Builder
	slog.New(slog.NewJSONHandler(&log, nil)).Error(fmt.Sprintf("%+v", err), "problem", refusal)
	if strings.Contains(log.String(), kim.ID.String()) {
		t.Errorf("a log has the pseudonym: %s", &log)
	}

	_, err = c.CancelErasure(t.Context(), refusal.ID)
	must(t, err)
	if again, err := c.FindOrCreate(t.Context(), source, named("Kim")); err != nil || again.ID != kim.ID {
		t.Errorf("after the cancellation: got %v, %v; want Kim", again.ID, err)
	}
}

func TestGoClientKeepsADatesDayInAnyZoneAndResetDeletesThePerson(t *testing.T) {
	t.Parallel()
	node := clienttest.StartNode(t, clienttest.NodeConfig{})
	for _, born := range []time.Time{
		time.Date(1984, 7, 23, 0, 0, 0, 0, time.FixedZone("east", 14*3600)),
		time.Date(1984, 7, 23, 23, 30, 0, 0, time.FixedZone("west", -11*3600)),
	} {
		ada, err := node.Client.Deposit(t.Context(), client.Subject{Fields: client.Fields{"birth_date": client.Date(born)}})
		must(t, err)
		read := func() (time.Time, bool) {
			got, err := node.Client.Resolve(t.Context(), []cloakroom.Pseudonym{ada.ID}, client.Query{Fields: []string{"birth_date"}})
			must(t, err)
			return got.Subjects[ada.ID]["birth_date"].Date()
		}
		if got, ok := read(); !ok || got.Format(time.RFC3339) != "1984-07-23T00:00:00Z" {
			t.Errorf("stored %v, and got %v", born, got)
		}
		node.Reset(t)
		if _, ok := read(); ok {
			t.Error("the person has outlived the reset")
		}
	}
}

// roundRobin sends each request to the next node, as a load balancer does.
type roundRobin struct {
	http.Transport
	urls []string
	turn atomic.Int64
}

func (b *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	r.URL.Host = strings.TrimPrefix(b.urls[int(b.turn.Add(1))%len(b.urls)], "http://")
	return b.Transport.RoundTrip(r)
}

func TestGoClientReadsItsOwnWritesAtAnotherNode(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts three real nodes")
	}
	t.Parallel()
	p := startProcess(t, 3)
	token, err := client.NewToken([]byte(clusterToken))
	must(t, err)
	c, err := client.New(client.Config{Addr: p.urls[0], Token: token, Transport: &roundRobin{urls: p.urls}})
	must(t, err)
	defer c.Close()
	for i := range 50 {
		person, err := c.Deposit(t.Context(), named("new"))
		want := "new"
		if i%2 == 1 && err == nil {
			want = fmt.Sprint("renamed ", i)
			_, err = c.Patch(t.Context(), person.ID, "", named(want).Fields)
		}
		must(t, err)
		page, err := c.Resolve(t.Context(), []cloakroom.Pseudonym{person.ID}, byName)
		must(t, err)
		if got := page.Subjects[person.ID]["display_name"].Text(); got != want {
			t.Fatalf("person %d: got %q, want %q", i, got, want)
		}
	}
}
