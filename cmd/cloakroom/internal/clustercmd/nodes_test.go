package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"cloakroom/client"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/ui/cli"
)

func TestParseAddressesWantsOneHostAndPortPerNodeName(t *testing.T) {
	for args, want := range map[string]string{
		"n2=a:1 n3=[fd00::3]:8202": "map[n2:a:1 n3:[fd00::3]:8202]",
		"n2 a:1":                   "map[n2:a:1]",
		"":                         "want NAME=HOST:PORT",
		"n2=HOST:PORT":             "want NAME=HOST:PORT",
		"n2=fd00::3:8202":          "want NAME=HOST:PORT",
		"n2=:1":                    "want NAME=HOST:PORT",
		"n2=a:1 n2=b:1":            "named twice",
	} {
		if got := fmt.Sprint(parseAddresses(strings.Fields(args))); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", args, got, want)
		}
	}
}

func TestADrainDoesNotWaitForAStoppedShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, err := client.New(client.Config{Addr: "http://127.0.0.1:1", Transport: stoppedShard{}})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*drainTimeout)
		defer cancel()
		env := &cli.Env{Out: io.Discard, Err: io.Discard}
		if err := waitForDrain(ctx, env, server, "n1", false); !errors.Is(err, errDrainStuck) || failure.ExitCode(err) != cli.ExitNotNow {
			t.Errorf("got %v, want %v", err, errDrainStuck)
		}
	})
}

// stoppedShard plays the operator port of a single node that is draining, and whose shard is stopped.
type stoppedShard struct{}

func (stoppedShard) RoundTrip(r *http.Request) (*http.Response, error) {
	const group = `{"leader":"n1","majority":true,"members":[{"node":"n1","state":"voter","alive":true}]}`
	w := httptest.NewRecorder()
	if strings.HasSuffix(r.URL.Path, "/n1") {
		fmt.Fprint(w, `{"name":"n1","drain":{"left":1}}`)
	} else {
		fmt.Fprintf(w, `{"node":"n1","stage":"ready","ready":true,"nodes":[{"name":"n1","alive":true}],"directory":%s,"shards":[%[1]s],"losses":[{"stopped":true}]}`, group)
	}
	return w.Result(), nil
}

func TestARemovalSaysWhatStaysOnTheDisk(t *testing.T) {
	for _, tt := range []struct {
		what string
		node client.Node
		want string
	}{
		{"dead and replaced", client.Node{State: "member", Boot: 1}, "Its disk may still hold"},
		{"drained while it was down", client.Node{State: "draining", Boot: 1, Drain: &client.Drain{}}, "the audit lacks its requests"},
		{"never started", client.Node{State: "member"}, ""},
		{"removed already", client.Node{State: "removed"}, ""},
	} {
		var said strings.Builder
		printLeftBehind(&cli.Env{Err: &said}, "n1", tt.node, false)
		if got := said.String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", tt.what, got, tt.want)
		}
	}
}

func TestTheShareOfReadsIsShownOnlyIfEveryNodeThatAnswersCountsThem(t *testing.T) {
	with := func(reads uint64) client.Node { return client.Node{Version: "new", RecentReads: &reads} }
	for want, list := range map[string][]client.Node{
		"25%,75%,0%,": {with(1), with(3), with(0), {}},
		",":           {with(0), with(0)},
		",,":          {with(1), with(3), {Version: "new"}},
	} {
		var shares []string
		for _, n := range list {
			shares = append(shares, readShare(&n, list))
		}
		if got := strings.Join(shares, ","); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
