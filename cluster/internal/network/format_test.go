package network

import (
	"encoding/json"
	"testing"
	"time"

	"cloakroom/internal/test/golden"
)

// Nodes of the last release read these names, so a new member needs omitzero.
func TestQuestionsAboutSlowNodesKeepTheirFormats(t *testing.T) {
	checkMessage(t, "speed-request-1", questionRequest[struct{}]{Name: "speed"})
	checkMessage(t, "speed-reply-1", speed{Sync: 1200 * time.Millisecond, Stalls: 3})
	request := linksRequest{DialBack: "n2", KnowsSlow: true}
	checkMessage(t, "links-request-1", questionRequest[linksRequest]{Name: "links", Request: request})
	checkMessage(t, "links-reply-1", linksReply{Links: 2, Slow: true, Linked: true, DialFailed: true, DialSlow: true})
}

func checkMessage[T comparable](t *testing.T, name string, want T) {
	t.Helper()
	path := "testdata/" + name + ".golden"
	data, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, path, data)
	var got T
	if err := json.Unmarshal(golden.Read(t, path), &got); err != nil || got != want {
		t.Errorf("%s: got %+v, %v, want %+v", name, got, err, want)
	}
}
