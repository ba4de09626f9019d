package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
)

const (
	shop   = "https://shop.example"
	minted = `{"grant":"ckg1_secret","expires":"2030-01-02T03:04:05Z"`
)

func TestMintReadTakesIDsAsADatabaseGivesThem(t *testing.T) {
	c, sent := scripted(t, minted+"}")
	grant, err := c.MintRead(t.Context(), []string{strings.ToUpper(adaID), "", boID, "4711", adaID},
		client.MintOptions{Origin: shop, TTL: 5 * time.Minute, After: "i1"})
	if err != nil {
		t.Fatal(err)
	}
	request := fmt.Sprintf(`/v1/browser-grants|care||i1|{"ids":[%q,%q],"fields":["display_name"],"origin":%q,"ttl":"5m0s","purpose":"care","partial_budget":true}`, adaID, boID, shop)
	if got := sent(); !slices.Equal(got, []string{request}) {
		t.Errorf("sent %q, want %q", got, request)
	}
	answer, _ := json.Marshal(grant)
	if want := minted + `,"ids":["` + adaID + `","` + boID + `"]}`; string(answer) != want {
		t.Errorf("got %s, want %s", answer, want)
	}
	var page strings.Builder
	err = template.Must(template.New("").Parse(`<p cloak-grant="{{.Grant}}" cloak-ids="{{.IDs}}">`)).Execute(&page, grant)
	if want := `<p cloak-grant="ckg1_secret" cloak-ids="` + adaID + " " + boID + `">`; err != nil || page.String() != want {
		t.Errorf("got %s, %v, want %s", &page, err, want)
	}
	var printed strings.Builder
	fmt.Fprintf(&printed, "%v %+v %#v %s", grant, &grant, grant, []client.BrowserGrant{grant})
	slog.New(slog.NewJSONHandler(&printed, nil)).Info("minted", "grant", grant)
	if strings.Contains(printed.String(), "secret") {
		t.Errorf("the grant was printed: %s", printed.String())
	}
}

func TestMintReadGivesAnEmptyGrantIfItMintsNothing(t *testing.T) {
	c, sent := scripted(t, `{}`)
	var crowd []string
	for i := range cloakroom.MaxResolveIDs + 1 {
		crowd = append(crowd, fmt.Sprintf("00000000-0000-4000-8000-%012x", i))
	}
	for _, tc := range []struct {
		ids      []string
		want     string
		requests int
	}{
		{nil, "<nil>", 0},
		{[]string{"", "4711"}, "<nil>", 0},
		{crowd, "at most 1000 people, not 1001", 0},
		{append(crowd[1:], crowd[1:]...), "is this a Cloakroom server?", 1},
	} {
		grant, err := c.MintRead(t.Context(), tc.ids, client.MintOptions{Origin: shop})
		if grant.Grant != "" || grant.IDs != nil || !strings.Contains(fmt.Sprint(err), tc.want) || len(sent()) != tc.requests {
			t.Errorf("%d ids: got %v after %d requests, want %s", len(tc.ids), err, len(sent()), tc.want)
		}
	}
}

func TestMintForAWriteNamesOnePersonOrNone(t *testing.T) {
	c, sent := scripted(t, minted+`,"id":"BO"}`, minted+`,"id":"ADA"}`)
	o := client.MintOptions{Origin: shop, Fields: []string{"email"}}
	if _, err := c.MintDeposit(t.Context(), o); !errors.Is(err, cloakroom.ErrMalformed) || !strings.Contains(err.Error(), "NotProvisional") {
		t.Errorf("without a choice: got %v, want a refusal that names it", err)
	}
	created, err1 := c.MintDeposit(t.Context(), client.MintOptions{Origin: shop, Fields: o.Fields, Provisional: client.NotProvisional})
	updated, err2 := c.MintUpdate(t.Context(), strings.ToUpper(adaID), o)
	if err := errors.Join(err1, err2); err != nil || created.ID != boID || updated.ID != adaID {
		t.Fatalf("got %s, %s, %v", created.ID, updated.ID, err)
	}
	if _, err := c.MintUpdate(t.Context(), "", o); !errors.Is(err, cloakroom.ErrMalformedID) {
		t.Errorf("an update of nobody: got %v, want ErrMalformedID", err)
	}
	rest := `"fields":["email"],"origin":"` + shop + `","purpose":"care",`
	want := []string{"/v1/browser-grants|care|||{" + rest + `"provisional":false,"write":true}`, `/v1/browser-grants|care|||{"ids":["` + adaID + `"],` + rest + `"write":true}`}
	if got := sent(); !slices.Equal(got, want) {
		t.Errorf("sent %q, want %q", got, want)
	}
}

func TestMintIsRepeatedAndCarriesTheActorAndOwnWrites(t *testing.T) {
	s, _, _ := start(t)
	token, _ := client.NewToken([]byte("test-token"))
	c, err := client.New(client.Config{Addr: s.URL, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	ada, err := c.Deposit(t.Context(), client.Subject{Fields: client.Fields{"display_name": client.Text(name)}})
	if err != nil {
		t.Fatal(err)
	}
	s.Hook(func(w http.ResponseWriter, _ *http.Request) bool {
		if len(s.Requests()) == 2 {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
		fmt.Fprint(w, minted+"}")
		return true
	})
	if _, err := c.MintRead(client.WithActor(t.Context(), "e7"), []string{ada.ID.String()}, client.MintOptions{Origin: shop}); err != nil {
		t.Fatal(err)
	}
	r := s.Requests()[2]
	if r.Header.Get("Cloakroom-Actor") != "e7" || r.Header.Get("Cloakroom-Index") != ada.Index || !strings.Contains(string(r.Body), `"partial_budget":true`) {
		t.Errorf("sent %v %s", r.Header, r.Body)
	}
}
