package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cloakroom/internal/ui/cli"
)

// refusingServer answers each request whose path has a key of statuses with that problem, and all others with success.
func refusingServer(t *testing.T, statuses map[string]int) string {
	kinds := map[int]string{http.StatusServiceUnavailable: "unavailable", http.StatusGatewayTimeout: "outcome-unknown"}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for part, status := range statuses {
			if strings.Contains(r.URL.Path, part) {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(status)
				fmt.Fprintf(w, `{"type":"/problems/%s","title":"%[1]s","status":%d}`, kinds[status], status)
				return
			}
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestTheFirstFailureGivesTheExitCodeAndEveryUnknownOutcomeIsNamed(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the client's retries")
	}
	t.Parallel()
	addr := refusingServer(t, map[string]int{firstID: http.StatusServiceUnavailable, secondID: http.StatusGatewayTimeout})
	for _, test := range []struct {
		args []string
		want int
	}{
		{[]string{"erase", firstID, secondID}, cli.ExitNotNow},
		{[]string{"hold", firstID, secondID}, cli.ExitNotNow},
		{[]string{"erase", secondID, firstID}, cli.ExitFailed},
	} {
		t.Run(strings.Join(test.args, " "), func(t *testing.T) {
			t.Parallel()
			code, _, stderr := runInProcess("token", append(test.args, "--addr", addr, "--token-file", "-")...)
			named := strings.Contains(stderr, "outcome unknown: "+secondID)
			if code != test.want || !named || strings.Contains(stderr, "Nothing was done") {
				t.Errorf("got exit code %d, want %d and an unknown outcome:\n%s", code, test.want, stderr)
			}
		})
	}
}

func TestACommandThatStopsAtALaterNameDoesNotSayThatNothingWasDone(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for the client's retries")
	}
	t.Parallel()
	addr := refusingServer(t, map[string]int{"second": http.StatusServiceUnavailable})
	for _, command := range []string{"principals revoke", "nodes wiped"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			args := append(strings.Fields(command), "first", "second", "--addr", addr, "--token-file", "-")
			code, _, stderr := runInProcess("token", args...)
			if code != cli.ExitNotNow || !strings.Contains(stderr, "stopped at second") || strings.Contains(stderr, "Nothing was done") {
				t.Errorf("got exit code %d:\n%s", code, stderr)
			}
		})
	}
}
