//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdviceToRaiseABudgetLetsRefusedRequestsSucceed(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1")
	token := f.Principal(n1, "ward", "--role", "renderer", "--field", "display_name", "--budget", "2/1h", "--actor-budget", "1/1h")
	read := func(actor string, person, status int) {
		t.Helper()
		body := fmt.Sprintf(`{"ids":["00000000-0000-4000-8000-%012d"],"fields":["display_name"]}`, person)
		Await(t, defaultTimeout, func() error {
			if a := n1.send(f.Client(), token, "POST", "/v1/resolve", body, "Cloakroom-Actor", actor); a.code != status {
				return fmt.Errorf("%s reads %d: %+v", actor, person, a)
			}
			return nil
		})
	}
	raise := func(action string) {
		_, command, _ := strings.Cut(action, "run `cloakroom ")
		n1.Do("access", strings.Fields(strings.Replace(command, "PEOPLE/WINDOW`", "10/1h", 1))...)
	}
	read("anna", 1, 200)
	read("anna", 2, 429)
	n1.follow("if each actor needs more", raise)
	read("anna", 2, 200)
	n1.follow("give mailings their own token", raise) // before any refusal
	read("anna", 3, 200)

	script := f.Principal(n1, "script", "--action", "deposit", "--all-fields", "--change-budget", "1/1h")
	put := func(person int, statuses ...int) {
		t.Helper()
		for _, status := range statuses {
			path := fmt.Sprintf("/v1/subjects/00000000-0000-4000-8000-%012d", person)
			if a := n1.send(f.Client(), script, "PUT", path, `{"fields":{"display_name":"Ada"}}`); a.code != status {
				t.Fatalf("put %d: got %+v, want %d", person, a, status)
			}
		}
	}
	put(1, 201, 200)
	put(2, 201, 429)
	n1.follow("if it is intended", raise)
	put(2, 200)
}
