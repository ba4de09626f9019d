package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cloakroom/client/clienttest"
	"cloakroom/internal/ui/cli"
)

// Real nodes do not give these answers on demand.
func TestASearchThatMayHaveMissedSomebodySaysSo(t *testing.T) {
	t.Parallel()
	const id = "63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
	const timedOut = `{"ids":["` + id + `"],"complete":false,"cursor":"c"}`
	for _, test := range []struct {
		answers []string // then the budget is used up
		code    int
		said    string
	}{
		{[]string{timedOut, `{"ids":[],"complete":true}`}, cli.ExitOK, ""},
		{[]string{timedOut, `{"ids":[],"complete":false}`}, cli.ExitNotNow, "the search is incomplete"},
		{[]string{timedOut}, cli.ExitNotNow, "the list of hits ends early"},
	} {
		var calls atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if n := int(calls.Add(1)); n <= len(test.answers) {
				io.WriteString(w, test.answers[n-1])
			} else {
				clienttest.Problem(w, http.StatusTooManyRequests, "budget")
			}
		}))
		var out, said bytes.Buffer
		env := &cli.Env{In: strings.NewReader(""), Out: &out, Err: &said}
		code := run(t.Context(), env, []string{"search", "name", "--contains", "ada", "--addr", server.URL})
		server.Close()
		if code != test.code || out.String() != id+"\n" || !strings.Contains(said.String(), test.said) {
			t.Errorf("%s: got exit code %d and\n%s%swant %d, the hit and %q", test.answers, code, &out, &said, test.code, test.said)
		}
	}
}
