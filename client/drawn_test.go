package client_test

import (
	mathrand "math/rand/v2"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/clienttest"
	"cloakroom/internal/drawn"
)

func TestADepositSendsTheDrawnHeaderUnlessTheCallerGaveKeyIDOrRand(t *testing.T) {
	s, c, _ := start(t)
	token, _ := client.NewToken([]byte(clienttest.Token))
	seeded, err := client.New(client.Config{Addr: s.URL, Token: token, Rand: mathrand.NewChaCha8([32]byte{})})
	if err != nil {
		t.Fatal(err)
	}
	defer seeded.Close()
	want := func(what string, stated bool, err error) {
		t.Helper()
		requests := s.Requests()
		if got := requests[len(requests)-1].Header.Get(drawn.Header); err != nil || (got != "") != stated {
			t.Errorf("%s: got the header %q and the error %v", what, got, err)
		}
	}
	ctx := t.Context()
	plain := client.Subject{Fields: client.Fields{"display_name": client.Text(name)}}
	keyed := client.Subject{Fields: plain.Fields, IdempotencyKey: "k"}
	named := client.Subject{Fields: plain.Fields, ID: cloakroom.Pseudonym{1}}
	named.ID.SetRandomForm()

	_, err = c.Deposit(ctx, plain)
	want("a deposit", true, err)
	_, err = c.Deposit(ctx, keyed)
	want("the caller's key", false, err)
	_, err = seeded.Deposit(ctx, plain)
	want("the caller's randomness", false, err)
	_, err = c.Put(ctx, named)
	want("the caller's id", false, err)
	_, err = c.DepositBatch(ctx, []client.Subject{plain})
	want("a batch", true, err)
	_, err = c.DepositBatch(ctx, []client.Subject{plain, named})
	want("a batch with the caller's id", false, err)
}
