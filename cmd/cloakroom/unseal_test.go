package main

import (
	"strings"
	"testing"

	"cloakroom/client"
)

func TestUnsealPrintsEveryMember(t *testing.T) {
	var out strings.Builder
	a := &app{streams: streams{out: &out}, json: true}
	err := a.printUnseal(client.UnsealStatus{})
	const want = `{"sealed":false,"given":0,"needed":0,"lapses_s":0}`
	if got := strings.Join(strings.Fields(out.String()), ""); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
