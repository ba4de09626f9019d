package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func TestDevEndsWhenItsInputCloses(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("cloakroom", "dev", "--listen", "127.0.0.1:0", "--watch-stdin", "--memory-lock", "off", "--memory-limit", "64MiB")
	dev, _ := launchDev(t, cmd, "\n\n") // its cleanup closes the input, and wants exit code 0
	lines := bufio.NewScanner(strings.NewReader(dev.Out.String()))
	for _, want := range []string{"ready http://127.0.0.1:", "token "} {
		if !lines.Scan() || !strings.HasPrefix(lines.Text(), want) {
			t.Fatalf("got %q, want %q first", lines.Text(), want)
		}
	}
}

func TestDevIsEmptyAfterAReset(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("cloakroom", "dev", "--listen", "127.0.0.1:0", "--watch-stdin", "--token", "token", "--memory-lock", "off", "--memory-limit", "64MiB")
	cmd.Env = append(cmd.Environ(), "CLOAKROOM_TOKEN_FILE=app.token") // --token wins
	dev, in := launchDev(t, cmd, "\n")
	var url string
	_, err := fmt.Sscanf(dev.Out.String(), "ready %s\n", &url)
	must(t, err)
	for resets := range 2 { // an erased id takes no value, unless the node has forgotten the erasure
		for _, method := range []string{http.MethodPut, http.MethodDelete} {
			body := map[string]string{http.MethodPut: `{"fields":{"display_name":"Ada"}}`}[method]
			request, err := http.NewRequestWithContext(t.Context(), method, url+"/v1/subjects/0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", strings.NewReader(body))
			must(t, err)
			request.Header, request.Close = http.Header{"Authorization": {"Bearer token"}, "Content-Type": {"application/json"}}, true
			answer, err := http.DefaultClient.Do(request)
			must(t, err)
			must(t, answer.Body.Close())
			if answer.StatusCode >= http.StatusMultipleChoices {
				t.Fatalf("%s got %s", method, answer.Status)
			}
		}
		_, err = io.WriteString(in, "something else\nreset\n")
		must(t, err)
		upuser.Until(t, "the reset is done", func() bool { return strings.Count(dev.Out.String(), "reset done\n") > resets })
	}
}

func TestDevEnforcesABudget(t *testing.T) {
	t.Parallel()
	url, stop := startDev(t, "--token", "token", "--budget", "2/1h", "--people", "3")
	defer stop()
	for i, want := range []bool{false, false, true} {
		id := "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2" + string(rune('0'+i))
		_, _, stderr := runInProcess("token", "--addr", url, "--token-file", "-", "resolve", id, "--field", "email")
		if got := strings.Contains(stderr, "budget"); got != want {
			t.Errorf("person %d: refused %v: %s", i+1, got, stderr)
		}
	}
}

func TestASafeDevNodeErasesOnlyWithADelay(t *testing.T) {
	t.Parallel()
	url, stop := startDev(t, "--token", "token", "--safe", "--people", "1")
	defer stop()
	erase := []string{"--addr", url, "--token-file", "-", "erase", "--yes", "d8a2b943-ea40-4c10-ac4a-beecef53d71a"}
	if _, _, stderr := runInProcess("token", erase...); !strings.Contains(stderr, "only with a delay") {
		t.Errorf("got %s", stderr)
	}
	if _, stdout, stderr := runInProcess("token", append(erase, "--schedule")...); !strings.Contains(stdout, "scheduled") {
		t.Errorf("got %s%s", stdout, stderr)
	}
}

func TestDevDeclaresOnlyTheFieldsOfItsSchema(t *testing.T) {
	t.Parallel()
	url, stop := startDev(t, "--token", "token", "--people", "3", "--schema", upuser.WriteText(t, t.TempDir(), "schema.yaml", shopSchema))
	defer stop()
	_, out, stderr := runInProcess("token", "--addr", url, "--token-file", "-", "schema", "show")
	if !strings.Contains(out, "exact, unique") || !strings.Contains(out, "nickname") || strings.Contains(out, "national_id") {
		t.Errorf("got %s%s", out, stderr)
	}
}

func TestNodeCommandsRequireLinuxButDevAlsoRunsOnMacOS(t *testing.T) {
	t.Parallel()
	root := newRoot(new(cli.Env), new(connect.Dialer))
	for _, test := range []struct {
		system, command string
		refused         bool
	}{
		{"linux", "node run", false}, {"darwin", "node run", true}, {"darwin", "node init", true}, {"windows", "node join", true},
		{"darwin", "up", true}, {"darwin", "dev", false}, {"windows", "dev", true}, {"windows", "import", false},
	} {
		c, _, err := root.Find(strings.Fields(test.command))
		must(t, err)
		if err := checkPlatform(test.system, c.CommandPath()); (err != nil) != test.refused {
			t.Errorf("%s on %s: %v", test.command, test.system, err)
		}
	}
}
