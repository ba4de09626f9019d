package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

const (
	adaID = "00000000-0000-4000-8000-000000000001"
	boID  = "00000000-0000-4000-8000-000000000002"
)

// scripted returns a client whose server gives the answers in order, and then 404. It is for
// the answers that real nodes do not give on demand. sent returns the requests so far.
func scripted(t *testing.T, answers ...string) (c *client.Client, sent func() []string) {
	var mu sync.Mutex
	var requests []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, strings.Join([]string{r.URL.String(), r.Header.Get("Cloakroom-Purpose"),
			r.Header.Get("Cloakroom-Consistency"), r.Header.Get("Cloakroom-Index"), string(body)}, "|"))
		if len(requests) > len(answers) {
			http.NotFound(w, r)
			return
		}
		io.WriteString(w, strings.NewReplacer("ADA", adaID, "BO", boID).Replace(answers[len(requests)-1]))
	}))
	t.Cleanup(server.Close)
	c, err := client.New(client.Config{Addr: server.URL, Purpose: "care"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(requests)
	}
}

func TestSearchPagesFollowsTheCursorAndReportsAGap(t *testing.T) {
	c, sent := scripted(t, `{"ids":["ADA"],"subjects":{"ADA":{"email":"a@b.c"}},"complete":true,"cursor":"c1"}`,
		`{"ids":[],"subjects":{},"complete":false}`)
	var got []string
	s := client.Search{Field: "name", Contains: "ad", Limit: 1, Fields: []string{"email"}, Domain: "shop", Purpose: "help", After: "i7"}
	for hits, err := range c.SearchPages(t.Context(), s) {
		if err != nil {
			got = append(got, fmt.Sprint(errors.Is(err, client.ErrIncomplete), errors.Is(err, cloakroom.ErrUnavailable)))
			continue
		}
		for _, id := range hits.IDs {
			got = append(got, id.String(), hits.Subjects[id]["email"].Text())
		}
	}
	if want := []string{adaID, "a@b.c", "true true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	want := `/v1/search|help||i7|{"field":"name","contains":"ad","limit":1,"cursor":"c1","fields":["email"],"domain":"shop"}`
	if got := sent(); len(got) != 2 || got[1] != want {
		t.Errorf("sent %q, want the second to be %q", got, want)
	}
}

func TestABlankAddressFindsNobody(t *testing.T) {
	c, sent := scripted(t)
	for _, address := range []string{"", " \t"} {
		if _, found, err := c.FindByEmail(t.Context(), address); found || err != nil || len(sent()) > 0 {
			t.Errorf("%q: got %v, %v after %d requests", address, found, err, len(sent()))
		}
	}
}

func TestALookUpByAddressNeedsAPurpose(t *testing.T) {
	s, c, _ := start(t)
	_, _, err := c.FindByEmail(t.Context(), "ada@example.org")
	if !errors.Is(err, cloakroom.ErrMalformed) || !strings.Contains(err.Error(), "Config.Purpose") || len(s.Requests()) > 0 {
		t.Errorf("got %v after %d requests, want a refusal that names the setting", err, len(s.Requests()))
	}
}

func TestFindByEmailNeverGuesses(t *testing.T) {
	const timedOut, oneSoFar = `{"ids":[],"complete":false,"cursor":"c"}`, `{"ids":["ADA"],"complete":false,"cursor":"c"}`
	for _, test := range []struct {
		want    string
		answers []string
	}{
		{adaID, []string{`{"ids":["ADA"],"complete":true}`}},
		{adaID, []string{timedOut, `{"ids":["ADA"],"complete":false}`}},
		{"nobody", []string{timedOut, `{"ids":[],"complete":true}`}},
		{client.ErrIncomplete.Error(), []string{`{"ids":[],"complete":false}`}},
		{client.ErrAmbiguous.Error(), []string{`{"ids":["ADA","BO"],"complete":true,"cursor":"c"}`}},
		{client.ErrAmbiguous.Error(), []string{oneSoFar, `{"ids":["BO"],"complete":true}`}},
		{"status 404", []string{oneSoFar}},
		{"is this a Cloakroom server", []string{`{"complete":true}`}},
	} {
		c, sent := scripted(t, test.answers...)
		id, found, err := c.FindByEmail(t.Context(), "ada@example.org")
		got := "nobody"
		if found {
			got = id.String()
		} else if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s, want %s", test.answers, got, test.want)
		}
		if got, want := sent()[0], `/v1/search|care|linearizable||{"field":"email","equals":"ada@example.org","limit":2}`; got != want {
			t.Errorf("sent %s, want %s", got, want)
		}
	}
}

func TestArrangeSendsOnlyDistinctPseudonyms(t *testing.T) {
	c, sent := scripted(t, `{"ids":["BO"],"missing":[],"unavailable":["ADA"]}`)
	ada, _ := cloakroom.ParsePseudonym([]byte(adaID))
	bo, _ := cloakroom.ParsePseudonym([]byte(boID))
	by := client.Arrangement{Field: "name", Contains: "bo", Order: client.Descending}
	if got, err := c.Arrange(t.Context(), nil, by); err != nil || len(got.IDs) != 0 {
		t.Errorf("an empty list: got %v, %v", got, err)
	}
	got, err := c.Arrange(t.Context(), []cloakroom.Pseudonym{ada, {}, bo, ada}, by)
	if err != nil || !slices.Equal(got.IDs, []cloakroom.Pseudonym{bo}) ||
		!slices.Equal(got.Missing, []cloakroom.Pseudonym{{}}) || !slices.Equal(got.Unavailable, []cloakroom.Pseudonym{ada}) {
		t.Errorf("got %v, %v", got, err)
	}
	want := `/v1/arrange|care|||{"ids":["` + adaID + `","` + boID + `"],"field":"name","contains":"bo","order":"descending"}`
	if got := sent(); !slices.Equal(got, []string{want}) {
		t.Errorf("sent %q, want %q", got, want)
	}
}

func TestAQueryIsNeitherPrintedNorRepaired(t *testing.T) {
	c, sent := scripted(t)
	s, a := client.Search{Field: "name", Contains: "Love\xfclace"}, client.Arrangement{Field: "name", Contains: "Love\xfclace"}
	_, err1 := c.Search(t.Context(), s)
	_, err2 := c.Arrange(t.Context(), nil, a)
	if !errors.Is(err1, cloakroom.ErrMalformed) || !errors.Is(err2, cloakroom.ErrMalformed) || len(sent()) != 0 {
		t.Errorf("got %v and %v, want two refusals before anything is sent", err1, err2)
	}
	if text := fmt.Sprintf("%v %+[1]v %#[1]v %v %#[2]v %v %v", s, &a, err1, err2); strings.Contains(text, "Love") {
		t.Errorf("the query stands in %q", text)
	}
}
