package surface_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/internal/problem"
	"cloakroom/internal/tools/surface"
)

const root = "../../.."

var update = flag.Bool("update", false, "add what is new to the files in api/")

// released are the packages whose names programs use. Of node it is what a
// program needs that runs one; the other methods of a Node serve its ports.
var released = []surface.Package{
	{Path: "cloakroom"},
	{Path: "cloakroom/client"},
	{Path: "cloakroom/client/sealed"},
	{Path: "cloakroom/securemem"},
	{Path: "cloakroom/snapshot"},
	{Path: "cloakroom/node",
		Names: []string{"Config", "DevConfig", "New", "Open", "Init", "ParseSchema", "Version", "ErrTaken",
			"Network", "Stage", "Joining", "Sealed", "Pending", "Starting", "Ready", "Removed"},
		Methods: map[string][]string{"Node": {"Run", "Serve", "ServeOperators", "LimitCallers", "AwaitOthers", "Leave", "Shut", "Close", "Kill",
			"Name", "Stage", "Health", "Gone", "Life", "ClusterAddr", "ClusterFingerprint", "Fingerprint", "Certificate"}}},
}

func TestGoNames(t *testing.T) {
	t.Parallel()
	source(t)
	load, err := surface.Loader(root)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := surface.GoNames(released, load)
	if err != nil {
		t.Fatal(err)
	}
	hold(t, "go.txt", lines)
}

func TestSettings(t *testing.T) {
	t.Parallel()
	hold(t, "settings.txt", surface.Settings(string(nodefile.Reference())))
}

// The descriptions are held to the servers where those are.
func TestHTTP(t *testing.T) {
	t.Parallel()
	var lines []string
	for _, port := range [...]struct {
		server, file string
		problems     []problem.Kind
	}{
		{"api", "openapi.yaml", append(problem.Data.Kinds(), problem.Data.Of(problem.ErrInternal))},
		{"operator", "operator.yaml", problem.Operator.Kinds()},
	} {
		routes, err := surface.Routes(port.server, filepath.Join(root, "docs", port.file))
		if err != nil {
			t.Fatal(err)
		}
		var problems []string // the descriptions have the types, but not their statuses
		for _, kind := range port.problems {
			problems = append(problems, fmt.Sprintf("%s problem /problems/%s is %d", port.server, kind.Name, kind.Status))
		}
		slices.Sort(problems)
		lines = slices.Concat(lines, routes, slices.Compact(problems))
	}
	hold(t, "http.txt", lines)
}

func source(t *testing.T) *surface.Source {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the files in api/ are of Linux")
	}
	s, err := surface.ReadSource(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// hold compares what there is with a file in api/.
func hold(t *testing.T, name string, present []string) {
	t.Helper()
	file := filepath.Join(root, "api", name)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	gone, added := surface.Compare(surface.Lines(string(text)), present)
	if *update && len(added) > 0 {
		if err := os.WriteFile(file, []byte(surface.Add(string(text), added)), 0o644); err != nil {
			t.Fatal(err)
		}
		added = nil
	}
	if len(gone) > 0 {
		t.Errorf(`this was released, stands in api/%s and holds no more (lines: %d):
%s
Programs and people out there count on them. Keep the old beside the new: an alias for a type, a thin function, the old
flag, setting, member or route as well. Only if a line was wrong, or if more is allowed now than it says, take it out of
the file by hand, and say why in the commit.`, name, len(gone), list(gone))
	}
	if len(added) > 0 {
		t.Errorf(`this is new and not in api/%s yet (lines: %d):
%s
Once released they have to stay, so look at each. Then add them: go test ./internal/tools/surface -update`, name, len(added), list(added))
	}
}

// list shows the first of many lines: one change can touch them all.
func list(lines []string) string {
	const most = 40
	more := ""
	if len(lines) > most {
		lines, more = lines[:most], "\n\t…"
	}
	return "\t" + strings.Join(lines, "\n\t") + more
}
