package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"cloakroom/client"
)

func TestParseAddresses(t *testing.T) {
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
		server, err := client.New(client.Config{Addr: "http://127.0.0.1:1", Transport: loneNode{"ready", `,"losses":[{"stopped":true}]`}})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*drainTimeout)
		defer cancel()
		a := &app{streams: streams{out: io.Discard, err: io.Discard}}
		if err := a.waitForDrain(ctx, server, "n1", false); !errors.Is(err, errDrainStuck) || exitCode(err) != exitNotNow {
			t.Errorf("got %v, want %v", err, errDrainStuck)
		}
	})
}
