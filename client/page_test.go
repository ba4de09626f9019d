package client_test

import (
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestResolveTextResolvesValidIDsBesideInvalidAndRepeatedOnes(t *testing.T) {
	const ada, unknown = "63b6f1de-8c3f-4a1e-9d7a-0f6f3c1b2a4d", "AB12F1DE-8C3F-4A1E-9D7A-0F6F3C1B2A4D"
	s, c, _ := start(t)
	id, _ := cloakroom.ParsePseudonym([]byte(ada))
	if _, err := c.Put(t.Context(), client.Subject{ID: id, Fields: client.Fields{"display_name": client.Text(name)}}); err != nil {
		t.Fatal(err)
	}
	ids := []string{ada, strings.ToUpper(ada), unknown, unknown, "", "4711", "0189f1de-8c3f-7a1e-9d7a-0f6f3c1b2a4d"}
	query := client.Query{Fields: []string{"display_name"}}
	page, err := c.ResolveText(t.Context(), ids, query)
	if err != nil || !slices.Equal(page.Missing, ids[2:3]) || len(page.Invalid) != 3 || page.Invalid[0].Position != 4 {
		t.Fatalf("got %v, %v", page, err)
	}
	for i, want := range []string{name, name, "Customer ab12", "Customer ab12", "Customer", "Customer", "Customer 0189"} {
		if page.Name(ids[i], "display_name", "Customer") != want {
			t.Errorf("id %d has the wrong name", i)
		}
	}
	s.Close()
	page, err = c.ResolveText(t.Context(), ids, query)
	if err == nil || !slices.Equal(page.Unavailable, ids[:3]) || page.Name(ada, "display_name", "Customer") != "Customer 63b6" {
		t.Errorf("without a server: got %v, %v", page, err)
	}
	if _, err := c.ResolveText(t.Context(), nil, query); err != nil {
		t.Errorf("an empty page: %v", err)
	}
}
