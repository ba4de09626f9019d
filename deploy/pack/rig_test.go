package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// dist is the output of make dist.
type dist struct {
	dir, version string
	arches       []string
}

// built returns what is in DIST, and skips the test without it.
func built(t *testing.T) dist {
	t.Helper()
	d := dist{dir: os.Getenv("DIST")}
	if d.dir == "" {
		t.Skip("make packages runs this test")
	}
	t.Parallel()
	for word := range strings.FieldsSeq(read(t, d.dir, sumsName)) {
		if name, isPackage := strings.CutSuffix(word, ".deb"); isPackage {
			parts := strings.Split(name, "_")
			d.version, d.arches = parts[1], append(d.arches, parts[2])
		}
	}
	if d.version == "" {
		t.Fatal("DIST has no package")
	}
	return d
}

func (d dist) path(end string) string { return filepath.Join(d.dir, "cloakroom_"+d.version+"_"+end) }

func (d dist) nativeDeb() string { return d.path(runtime.GOARCH + ".deb") }

// sh runs a script that must succeed, and returns all that it prints.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	return succeed(t, exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...))
}

func succeed(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(data)
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &value))
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func contains(t *testing.T, got string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%.2000s", want, got)
		}
	}
}

// isolate runs a script in new mount and network namespaces, which last until the test
// ends. It returns a function that makes commands in them.
func isolate(t *testing.T, script string, args ...string) func(...string) *exec.Cmd {
	t.Helper()
	holder := exec.Command("unshare", append([]string{"--mount", "--net", "sh", "-ec", script + "\necho ready; exec cat", "sh"}, args...)...)
	holder.Stderr = t.Output()
	in, err := holder.StdinPipe()
	check(t, err)
	out, err := holder.StdoutPipe()
	check(t, err)
	check(t, holder.Start())
	t.Cleanup(func() {
		in.Close()
		holder.Wait()
	})
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatal("cannot set up the namespaces, which need root")
	}
	return func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "nsenter", append([]string{"--target", strconv.Itoa(holder.Process.Pid), "--mount", "--net"}, args...)...)
		cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
		return cmd
	}
}
