package keyscmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/internal/test/terminal"
	"cloakroom/internal/ui/cli"
)

// nodeWithRemovedDisks returns a client of a server that names these nodes, a list in JSON.
func nodeWithRemovedDisks(t *testing.T, nodes string) *client.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"phase":"idle","removed_disks":%s}`, nodes)
	}))
	t.Cleanup(server.Close)
	c, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestRotateAsksAtATerminalOnlyIfThereAreRemovedDisks(t *testing.T) {
	for _, test := range []struct {
		nodes, answer string
		goesOn        bool
	}{
		{`["n2"]`, "no", false},
		{`["n2"]`, "yes", true},
		{`[]`, "no", true},
	} {
		tty := terminal.WithLine(t, test.answer)
		err := confirmRotation(t.Context(), &cli.Env{In: tty, Err: tty}, nodeWithRemovedDisks(t, test.nodes))
		if (err == nil) != test.goesOn {
			t.Errorf("%s, answered with %s: got %v", test.nodes, test.answer, err)
		}
	}
}

func TestRotateInAScriptNamesRemovedDisksAndReadsNoInput(t *testing.T) {
	var notes strings.Builder
	in := strings.NewReader("no\n")
	err := confirmRotation(t.Context(), &cli.Env{In: in, Err: &notes}, nodeWithRemovedDisks(t, `["n2","n4"]`))
	if err != nil || !strings.Contains(notes.String(), "n2, n4") || in.Len() == 0 {
		t.Errorf("got %v, %d bytes of input left, and %q", err, in.Len(), &notes)
	}
}
