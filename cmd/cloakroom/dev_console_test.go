package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/test/upuser"
)

// dial returns a client with the token of dev.
func (d *browserDev) dial(addr string) *client.Client {
	token, err := client.NewToken([]byte(d.printed["token"][0]))
	must(d.t, err)
	c, err := client.New(client.Config{Addr: addr, Token: token})
	must(d.t, err)
	d.t.Cleanup(c.Close)
	return c
}

func TestDevServesTheOperatorAPIAfterANodeIsKilledAndRestarted(t *testing.T) {
	if testing.Short() {
		t.Skip("long: one of three real nodes dies and comes back")
	}
	t.Parallel()
	d, ctx := startBrowserDev(t, "--nodes=3", "--ui"), t.Context()
	page, _, _ := strings.Cut(d.printed["console"][0], "#")
	d.wantGet(page, 200)
	info, err := os.Stat(strings.TrimPrefix(d.printed["operator"][1], "unix:"))
	must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the socket has the mode %v", info.Mode())
	}

	api, second := d.dial(d.printed["ready"][0]), d.dial(d.printed["operator"][1])
	ada, err := api.Deposit(ctx, client.Subject{Fields: client.Fields{"email": client.Text("ada@example.org")}})
	must(t, err)
	upuser.Until(t, "the search finds her", func() bool {
		_, found, _ := api.FindOne(ctx, client.Search{Field: "email", Equals: "ada@example.org", Purpose: "contact"})
		return found
	})
	wantReaders := func(gaps int) {
		t.Helper()
		var got client.Readers
		var err error
		upuser.Until(t, "her shard answers within the three seconds that a query gives it", func() bool {
			got, err = second.AuditReaders(ctx, client.ReadersQuery{Subject: ada.ID.String()})
			return !strings.Contains(fmt.Sprint(got.Gaps), "the person's shard did not answer")
		})
		if err != nil || len(got.Reads) == 0 || got.Reads[0].Principal != "dev" || len(got.Gaps) < gaps || got.Complete != (gaps == 0) {
			t.Errorf("got %+v, %v; want a read by dev and %d gaps", got, err, gaps)
		}
	}
	wantReaders(0)
	seen, err := second.AuditSeen(ctx, client.SeenQuery{Principal: "dev", From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Hour)})
	if err != nil || len(seen.People) != 1 {
		t.Errorf("got %+v, %v; want one person", seen, err)
	}
	for _, on := range []bool{true, false} {
		_, err = api.SetFlags(ctx, ada.ID, client.FlagChange{Hold: &on, Restrictions: map[string]bool{client.AnyPurpose: on}})
		must(t, err)
	}
	_, err = api.Erase(ctx, ada.ID)
	must(t, err)

	for _, err := range []error{second.DrainNode(ctx, "n2", false, false), second.RemoveNode(ctx, "n2", false)} {
		if !errors.Is(err, cloakroom.ErrState) || !strings.Contains(err.Error(), "dev kill") {
			t.Errorf("got %v, want a refusal that names dev kill", err)
		}
	}
	d.run("kill", "2")
	_, err = d.dial(d.printed["operator"][0]).Status(ctx)
	must(t, err)
	d.run("restart", "2")
	wantReaders(1)
}

func TestDevAnswersOrRefusesEveryOperatorCall(t *testing.T) {
	t.Parallel()
	d := startBrowserDev(t, "--ui")
	d.http.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", strings.TrimPrefix(d.printed["operator"][0], "unix:"))
	}}
	// Package described would slow down the start of each command that these tests run.
	var spec struct {
		Paths map[string]map[string]map[string]any
	}
	must(t, yaml.Unmarshal(got(os.ReadFile("../../docs/operator.yaml")), &spec))
	if len(spec.Paths) == 0 {
		t.Fatal("operator.yaml has no paths")
	}
	for path, item := range spec.Paths {
		for method, operation := range item {
			method, body := strings.ToUpper(method), ""
			if operation["requestBody"] != nil {
				body = "{}"
			}
			status, text := d.send(method, "http://node"+strings.Replace(path, "{name}", "n1", 1), body,
				"Authorization", "Bearer "+d.printed["token"][0], "Content-Type", "application/json")
			refused := status == 409 && strings.Contains(text, "a development cluster")
			badInput := slices.Contains([]int{400, 404, 409, 422}, status) && (method != "GET" || strings.Contains(path, "{name}"))
			if status != 200 && !refused && !badInput {
				t.Errorf("%s %s: %d %s", method, path, status, text)
			}
		}
	}
}
