package main

import (
	"testing"

	"cloakroom/client"
	"cloakroom/client/clienttest"
	"cloakroom/internal/people"
)

// Each of five nodes that share 8 MiB of locked memory takes a body of 128 KiB.
func TestSamplePeopleFitSmallRequestBuffers(t *testing.T) {
	node := clienttest.Start(t)
	node.LimitBody(128 << 10)
	token, _ := client.NewToken([]byte(clienttest.Token))
	server, err := client.New(client.Config{Addr: node.URL, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	generator, _ := people.New(people.Config{Seed: 1})
	if err := depositPeople(t.Context(), server, samples{generator: generator}, 1000); err != nil || len(node.Subjects()) != 1000 {
		t.Errorf("got %d people and %v, want 1000", len(node.Subjects()), err)
	}
}
