package clienttest_test

import (
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/clienttest"
)

func TestTheFakeServerAnswersAClientWithPartialBudget(t *testing.T) {
	token, err := client.NewToken([]byte(clienttest.Token))
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{Addr: clienttest.Start(t).URL, Token: token, PartialBudget: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var id cloakroom.Pseudonym
	id.SetRandomForm()
	ids := []cloakroom.Pseudonym{id}
	got, err := c.Resolve(t.Context(), ids, client.Query{Fields: []string{"display_name"}})
	if err != nil || !slices.Equal(got.Missing, ids) {
		t.Errorf("got %v, %v, want the id as missing", got, err)
	}
}
