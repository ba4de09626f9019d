package surface_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/server"
	"cloakroom/internal/tools/surface"

	// These are most of the program's packages. Importing them here compiles them once, before the test, instead of again during it.
	_ "cloakroom/client"
	_ "cloakroom/node"
)

// TestCommandsAndMetricsMatchTheRecordedSurface lists the program's surface by running it, as a user would.
func TestCommandsAndMetricsMatchTheRecordedSurface(t *testing.T) {
	t.Parallel()
	code := source(t)
	p := program{folder: t.TempDir()}
	if _, err := server.BuildProgram(p.folder, ""); err != nil {
		t.Fatal(err)
	}
	t.Run("commands", func(t *testing.T) {
		lines, withJSON, err := surface.Commands(func(command ...string) (string, error) {
			out, err := p.command(t.Context(), append([]string{"help"}, command...)...).Output()
			return string(out), err
		}, "man")
		if err != nil {
			t.Fatal(err)
		}
		load, err := surface.Loader(root)
		if err != nil {
			t.Fatal(err)
		}
		folders, _ := filepath.Glob(filepath.Join(root, "cmd/cloakroom/internal/*")) // the pattern is valid
		outputs, err := surface.Outputs(append(folders, filepath.Join(root, "cmd/cloakroom"), filepath.Join(root, "cmd/internal/daemon")), withJSON, load)
		if err != nil {
			t.Fatal(err)
		}
		hold(t, "commands.txt", slices.Concat(lines, code.Environment(), outputs))
	})
	t.Run("metrics", func(t *testing.T) {
		hold(t, "metrics.txt", surface.Metrics(p.metrics(t, code.MetricNames("node/metrics"))))
	})
}

type program struct{ folder string }

func (p program) path(name string) string { return filepath.Join(p.folder, name) }

// command runs without this machine's settings in its environment, because they would show up as defaults.
func (p program) command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, p.path("cloakroom"), args...)
	c.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLOAKROOM_") }),
		"HOME="+p.folder, "XDG_RUNTIME_DIR="+p.folder)
	c.Dir = p.folder
	return c
}

// metrics returns the metrics of a node in a cluster, once all of names are present. Some appear only after the first call from
// another node, or the first refused connection.
func (p program) metrics(t *testing.T, names []string) string {
	const token = "for-this-test-only"
	if err := os.WriteFile(p.path("token"), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	control := "--control=" + p.path("control")
	dev := p.command(t.Context(), "dev", "--nodes=2", "--listen=127.0.0.1:0", control, "--memory-limit=64MiB", "--token-file="+p.path("token"))
	dev.Cancel, dev.WaitDelay = func() error { return dev.Process.Signal(os.Interrupt) }, time.Minute
	var said bytes.Buffer
	dev.Stderr = &said
	out, err := dev.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	first, err := bufio.NewReader(out).ReadString('\n')
	address, ready := strings.CutPrefix(strings.TrimSpace(first), "ready ")
	if !ready {
		_ = dev.Wait()
		needsLock(t, strings.Contains(said.String(), "RLIMIT_MEMLOCK"))
		t.Fatalf("dev printed %q, %v, and said %s", first, err, &said)
	}
	t.Cleanup(func() { _ = dev.Wait() }) // the context of the test has ended it
	defer p.stranger(t, control).Close()

	for end, again := time.After(time.Minute), time.NewTicker(50*time.Millisecond); ; {
		page := scrape(t, address, token)
		needsLock(t, strings.Contains(page, `lock="off"`))
		missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.Contains(page, "\n# TYPE "+name+" ") })
		if len(missing) == 0 {
			return page
		}
		select {
		case <-again.C:
		case <-end:
			t.Fatalf("declared, and not exposed after a minute: %s", strings.Join(missing, ", "))
		}
	}
}

// needsLock skips the test where the nodes can't lock memory: a metric of it
// would be missing.
func needsLock(t *testing.T, lacking bool) {
	t.Helper()
	if lacking {
		t.Skip("needs 2 MiB of memory that it may lock: ulimit -l 8192")
	}
}

// stranger sends junk to the cluster port.
func (p program) stranger(t *testing.T, control string) io.Closer {
	text, err := p.command(t.Context(), "dev", "list", "--json", control).Output()
	var list struct{ Nodes []struct{ Cluster string } }
	if err != nil || json.Unmarshal(text, &list) != nil || len(list.Nodes) != 2 {
		t.Fatalf("dev list: %v, %s", err, text)
	}
	conn, err := net.Dial("tcp", list.Nodes[0].Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	return conn
}

func scrape(t *testing.T, address, token string) string {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	answer, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("GET /metrics: %s, %v", answer.Status, err)
	}
	return string(page)
}
