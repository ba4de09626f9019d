package node_test

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/fieldtype"
	"cloakroom/node"
)

func TestAPutKeepsOnlyTheGatewaysField(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		purposes []string
		kept     bool
	}{
		{"sign_in", []string{"sign-in"}, true},
		{"sign_in", []string{"display", "sign-in"}, false},
		{"sign_in", []string{"display"}, false},
		{"last_login", []string{"sign-in"}, false},
	} {
		t.Run(fmt.Sprint(c.name, c.purposes), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := mustStart(t, func(cfg *node.Config) {
					cfg.Schema = append(cfg.Schema, directory.Field{Name: c.name, Type: fieldtype.Text, Purposes: c.purposes})
				})
				login := `{"issuer":"` + issuer + `","subject":"s",`
				field := `"fields":{"` + c.name + `":"stored"}}`
				id := h.post("", 201, login+field).ID
				path, other := "/v1/subjects/"+id, withName("Ada")[1:]
				for _, write := range [][3]string{
					{"PUT", path, "{" + other},
					{"PUT", bySource, login + other},
					{"POST", "/v1/subjects/batch", `{"subjects":[{"id":"` + id + `",` + other + "]}"},
				} {
					h.callWithRetry("PUT", path, "{"+field).want(t, 200, "")
					h.callWithRetry(write[0], write[1], write[2]).want(t, 200, "")
					got := string(h.callWithRetry("GET", path, "").want(t, 200, "").body)
					if strings.Contains(got, "stored") != c.kept {
						t.Errorf("after %s %s: %s", write[0], write[1], got)
					}
				}
			})
		})
	}
}
