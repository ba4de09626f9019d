package client_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func errorOf[T any](_ T, err error) error { return err }

func TestAValueThatCannotBeSentIsRefusedByItsField(t *testing.T) {
	s, c, _ := start(t)
	ctx, source := t.Context(), client.Source{Issuer: "i", Subject: "s"}
	for _, value := range []client.Value{client.Text(name + "\xff"), client.JSON([]byte(name)), client.JSON(nil)} {
		subject := client.Subject{Fields: client.Fields{"display_name": client.Text(name), "address": value}}
		for _, err := range []error{
			errorOf(c.Deposit(ctx, subject)),
			errorOf(c.Put(ctx, subject)),
			errorOf(c.Patch(ctx, subject.ID, "", subject.Fields)),
			errorOf(c.FindOrCreate(ctx, source, subject)),
			errorOf(c.DepositBatch(ctx, []client.Subject{{}, subject})),
		} {
			if !errors.Is(err, cloakroom.ErrMalformed) || !strings.Contains(err.Error(), `"address"`) || strings.Contains(err.Error(), name) {
				t.Errorf("got %v, want ErrMalformed with the field and without the value", err)
			}
		}
	}
	if sent := len(s.Requests()); sent > 0 {
		t.Errorf("%d requests were sent", sent)
	}
}

// Müller and Möller in Latin-1 both became "M\ufffdller", and so one person.
func TestASourceThatIsNotUTF8IsRefused(t *testing.T) {
	s, c, _ := start(t)
	ctx := t.Context()
	for _, source := range []client.Source{{Issuer: "i", Subject: "M\xfcller"}, {Issuer: "\xff", Subject: "s"}} {
		for _, err := range []error{
			errorOf(c.FindOrCreate(ctx, source, client.Subject{})),
			errorOf(c.Upsert(ctx, source, client.Subject{})),
			errorOf(c.LookUp(ctx, source, "")),
			errorOf(c.TieSource(ctx, cloakroom.Pseudonym{}, source)),
			c.BlockSource(ctx, source, ""),
		} {
			if !errors.Is(err, cloakroom.ErrMalformed) {
				t.Errorf("got %v, want ErrMalformed", err)
			}
		}
	}
	if sent := len(s.Requests()); sent > 0 {
		t.Errorf("%d requests were sent", sent)
	}
}
