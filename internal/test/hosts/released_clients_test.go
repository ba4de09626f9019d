//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// These match a file of tests that the current client cannot be asked to pass. python_tests.py has the rule for Python.
	goInternals = regexp.MustCompile(`(?m)^package (client|sealed)$|"cloakroom/internal/`)
	jsInternals = regexp.MustCompile(`"\.\./|import\(.*\.test\.js`)

	// goRemoved matches a name that "Breaking" in CHANGELOG.md removes. One use of it would keep all files from compiling.
	goRemoved = regexp.MustCompile(`\.TakeBack\(`)

	jsClient     = regexp.MustCompile(`"cloakroom-client|"\./fakes\.js"`)
	needsNode    = regexp.MustCompile(`startNode\(|start_node\(|CLOAKROOM_ADDR`)
	needsCluster = regexp.MustCompile(`CLOAKROOM_ADDR`)
)

// clientSuites returns the release's tests of the clients twice. In the parts "old-…", the release's own clients
// call the current node. In the parts "new-…", the tests call the current clients.
func (c *currentCode) clientSuites(t *testing.T, r release) []oldSuite {
	suites := c.goSuites(t, r)
	oldApp, newApp := c.installClients(t, r, "old", r.tree), c.installClients(t, r, "new", c.tree)
	for _, file := range r.glob(t, "client/js/test/*.test.js") {
		name, text := filepath.Base(file), readText(t, file)
		args := []string{"node", "--test-reporter=tap", "test/" + name}
		if needsNode.MatchString(text) {
			suites = append(suites, oldSuite{part: "old-js", file: name, run: c.tapSuite(oldApp, text, args...)})
		}
		if jsInternals.MatchString(text) || !jsClient.MatchString(text) {
			suites = append(suites, oldSuite{part: "new-js", file: name})
		} else {
			suites = append(suites, oldSuite{part: "new-js", file: name, run: c.tapSuite(newApp, text, args...)})
		}
	}
	runner := filepath.Join(c.tree, "internal/test/hosts/testdata/released/python_tests.py")
	for _, file := range r.glob(t, "client/python/tests/test_*.py") {
		name, text := filepath.Base(file), readText(t, file)
		if needsNode.MatchString(text) {
			run := c.tapSuite(oldApp, text, "python3", runner, "all", "tests/"+name)
			suites = append(suites, oldSuite{part: "old-python", file: name, run: run})
		}
		run := c.tapSuite(newApp, text, "python3", runner, "public", "tests/"+name)
		suites = append(suites, oldSuite{part: "new-python", file: name, run: run})
	}
	// These need browsers and databases, and take many minutes.
	for _, file := range r.glob(t, "client/js/test/browser/*.test.js") {
		suites = append(suites, oldSuite{part: "browsers", file: filepath.Base(file)})
	}
	for _, file := range slices.Concat(r.glob(t, "client/python/tests_django/test_*.py"), r.glob(t, "client/python/tests_django/*/test_*.py")) {
		suites = append(suites, oldSuite{part: "django", file: filepath.Base(file)})
	}
	return suites
}

// installClients returns a folder with the release's tests and the clients of a tree, in the places that .ci/clients/run gives them.
// Node.js finds the other libraries in the folder above.
func (c *currentCode) installClients(t *testing.T, r release, name, tree string) string {
	app := filepath.Join(c.work, r.version+"-"+name)
	for to, from := range map[string]string{
		"test":                          r.tree + "/client/js/test",
		"tests":                         r.tree + "/client/python/tests",
		"node_modules/cloakroom-client": tree + "/client/js",
		"site":                          tree + "/client/python/src",
	} {
		must(t, os.CopyFS(filepath.Join(app, to), os.DirFS(from)))
	}
	must(t, os.WriteFile(filepath.Join(app, "package.json"), []byte(`{"type":"module"}`), 0o600))
	return app
}

// tapSuite runs a file of tests with that text in the folder app. It starts a cluster if the file needs one, because such tests kill a node.
func (c *currentCode) tapSuite(app, text string, args ...string) func(*testing.T) suiteResult {
	return func(t *testing.T) (result suiteResult) {
		if !needsCluster.MatchString(text) {
			return runOldTests(t, readTAP, app, []string{"PYTHONPATH=site", "CLOAKROOM_PROGRAM=" + program(t, "")}, args...)
		}
		c.oneCluster.Lock()
		defer c.oneCluster.Unlock()
		t.Run("cluster", func(t *testing.T) { // its nodes end with it
			result = runOldTests(t, readTAP, app, newClientApp(t).env, args...)
		})
		return result
	}
}

// goSuites compiles files of the release in one tree or the other. Their imports then mean the packages of that tree.
func (c *currentCode) goSuites(t *testing.T, r release) (suites []oldSuite) {
	var public []string
	for _, file := range slices.Concat(r.glob(t, "client/*_test.go"), r.glob(t, "client/sealed/*_test.go")) {
		if text := readText(t, file); goInternals.MatchString(text) || goRemoved.MatchString(text) {
			suites = append(suites, oldSuite{part: "new-go", file: filepath.Base(file)})
		} else {
			public = append(public, file)
		}
	}
	suites = append(suites, oldSuite{part: "new-go", file: "client", run: c.goSuite(c.tree, public)})

	// In the release, this file gets its helpers from tests that need the whole program.
	helpers := filepath.Join(r.tree, "cmd/cloakroom/released_helpers_test.go")
	must(t, os.WriteFile(helpers, []byte(readText(t, "testdata/released/helpers_test.go")), 0o600))
	withNodes := append(r.glob(t, "cmd/cloakroom/goclient_test.go"), helpers)
	shop := r.glob(t, "examples/go/*.go")
	return append(suites,
		oldSuite{part: "old-go", file: "goclient_test.go", run: c.goSuite(r.tree, withNodes)},
		oldSuite{part: "new-go", file: "goclient_test.go", run: c.goSuite(c.tree, withNodes)},
		oldSuite{part: "old-go", file: "shop", run: c.goSuite(r.tree+"/examples/go", shop)},
		oldSuite{part: "new-go", file: "shop", run: c.goSuite(c.tree+"/examples/go", shop)},
	)
}

func (c *currentCode) goSuite(module string, files []string) func(*testing.T) suiteResult {
	return func(t *testing.T) suiteResult {
		c.oneCompiler.Lock()
		defer c.oneCompiler.Unlock()
		args := append(strings.Fields("go test -v -count=1 -vet=off"), files...)
		return runOldTests(t, readGo, module, []string{"CLOAKROOM_PROGRAM=" + program(t, "")}, args...)
	}
}
