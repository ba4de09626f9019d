package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestEveryCallAboutPeopleNamesThePurpose(t *testing.T) {
	sent := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, member, _ := strings.Cut(string(body), `"purpose":"`)
		member, _, _ = strings.Cut(member, `"`)
		sent <- r.Header.Get("Cloakroom-Purpose") + member
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	c, err := client.New(client.Config{Addr: server.URL, Purpose: "care"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	want := "care"
	check := func(_ any, err error) {
		t.Helper()
		if len(sent) == 0 {
			t.Fatal("nothing was sent:", err)
		}
		if got := <-sent; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	var id cloakroom.Pseudonym
	id.SetRandomForm()
	ctx, source, q := t.Context(), client.Source{Issuer: "i", Subject: "s"}, client.Query{Fields: []string{"email"}}
	check(c.Deposit(ctx, client.Subject{}))
	check(c.Erase(ctx, id))
	check(c.LookUp(ctx, source, ""))
	check(c.TieSource(ctx, id, source))
	check(c.Get(ctx, id, q))
	check(c.Resolve(ctx, []cloakroom.Pseudonym{id}, q))
	q.Purpose, want = "bills", "bills"
	check(c.Get(ctx, id, q))
	check(c.Resolve(ctx, []cloakroom.Pseudonym{id}, q))
}
