package main

import (
	"fmt"
	"strings"
	"testing"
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
