package surface_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/problem"
	"cloakroom/internal/test/golden"
	"cloakroom/internal/tools/surface"
)

const root = "../../.."

// public are the packages that the manual shows. api/go.txt has all their names.
var public = []string{"cloakroom", "cloakroom/client", "cloakroom/client/clienttest", "cloakroom/client/sealed"}

func TestTheExportedGoAPIMatchesTheRecordedSurface(t *testing.T) {
	t.Parallel()
	source(t)
	load, err := surface.Loader(root)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := surface.GoNames(public, load)
	if err != nil {
		t.Fatal(err)
	}
	hold(t, "go.txt", lines)
}

func TestNodeSettingsMatchTheRecordedSurface(t *testing.T) {
	t.Parallel()
	hold(t, "settings.txt", surface.Settings(string(nodefile.Reference())))
}

// The servers' own packages check that they match these descriptions.
func TestHTTPRoutesAndProblemsMatchTheRecordedSurface(t *testing.T) {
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

func source(t *testing.T) *surface.Code {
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

// hold compares the current names with a file in api/.
func hold(t *testing.T, name string, present []string) {
	t.Helper()
	path := filepath.Join(root, "api", name)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := string(data)
	gone, added := surface.Compare(surface.Lines(text), present)
	if *golden.Update && len(added) > 0 {
		golden.Write(t, path, []byte(surface.Add(text, added)))
		added = nil
	}
	if len(gone) > 0 {
		t.Errorf(`this was released, stands in api/%s and holds no more (lines: %d):
%s
Programs that follow the manual count on them, so keep them working. Take a line out of the file by hand only if it was
wrong, if more is allowed now than it says, or if CHANGELOG.md has the upgrade step under "Breaking". Say why in the commit.`, name, len(gone), list(gone))
	}
	if len(added) > 0 {
		t.Errorf(`this is new and not in api/%s yet (lines: %d):
%s
Once released they have to stay, so look at each. Then add them: go test ./internal/tools/surface -update`, name, len(added), list(added))
	}
}

// list shows only the first lines, because one change can affect them all.
func list(lines []string) string {
	const most = 40
	more := ""
	if len(lines) > most {
		lines, more = lines[:most], "\n\t…"
	}
	return "\t" + strings.Join(lines, "\n\t") + more
}
