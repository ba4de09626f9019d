package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// addGoClient is what the Go guide says, for the archive in $1.
const addGoClient = `tar -xf "$1"; go mod edit -require cloakroom@v0.0.0 -replace cloakroom=./cloakroom-client`

// application returns a copy of a folder of testdata, outside the checkout.
func application(t *testing.T, name string) string {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))))
	return dir
}

func TestEachPackagedClientResolvesAName(t *testing.T) {
	d := built(t)
	archive, _ := d.unpack(t, runtime.GOARCH)
	node := exec.Command(filepath.Join(archive, "cloakroom"), "dev", "--listen=127.0.0.1:0", "--watch-stdin", "--memory-lock=off")
	node.Env, node.Stderr = []string{"TMPDIR=" + t.TempDir()}, t.Output()
	in, err := node.StdinPipe()
	check(t, err)
	out, err := node.StdoutPipe()
	check(t, err)
	check(t, node.Start())
	t.Cleanup(func() {
		in.Close()
		node.Wait()
	})
	var addr, token string
	_, err = fmt.Fscanf(out, "ready %s\ntoken %s\n", &addr, &token)
	check(t, err)

	dir := application(t, "names")
	run := func(script string, args ...string) string {
		t.Helper()
		cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "ADDR="+addr, "TOKEN="+token, "GOPROXY=off", "GOWORK=off", "NODE_PATH=", "PYTHONPATH=site")
		return succeed(t, cmd)
	}
	run(`go mod init names; `+addGoClient+`; go build`, d.path("go-client.tar.gz"))
	id := run(`./names deposit 'Ada Lovelace'`)
	equal(t, run(`./names resolve "$1"`, id), "Ada Lovelace")
	equal(t, run(`echo {} >package.json
		npm install --offline --silent --cache cache --no-update-notifier "$1"/cloakroom-client-*.tgz
		node names.mjs "$2"`, d.dir, id), "Ada Lovelace")
	equal(t, run(findPython+`
		"$python" -m pip install -qqq --disable-pip-version-check --no-index --no-compile --target site "$1"/cloakroom_client-*.whl
		"$python" names.py "$2"`, d.dir, id), "Ada Lovelace")
}

// The application has older versions of pgx, x/crypto, x/sys and x/text than this project.
func TestTheGoClientChangesNoOtherModule(t *testing.T) {
	d := built(t)
	checkout, err := filepath.Abs("../..")
	check(t, err)
	const modules = `go mod tidy >log 2>&1 || { cat log; exit 1; }; go list -m all`
	dir := application(t, "shop")
	before := sh(t, `cd "$1"; `+modules, dir)
	contains(t, before, "github.com/jackc/pgx/v5 v5.7.5", "golang.org/x/crypto v0.37.0", "golang.org/x/sys v0.32.0")

	after := sh(t, `cd "$2"; `+addGoClient+`
		echo 'package main; import (_ "cloakroom"; _ "cloakroom/client"; _ "cloakroom/client/sealed"; _ "cloakroom/client/clienttest")' >client.go
		cmp cloakroom-client/LICENSE "$3/LICENSE"
		`+modules+`
		go build cloakroom/...
		for system in darwin windows; do GOOS=$system go list -deps cloakroom/... >log; done`, d.path("go-client.tar.gz"), dir, checkout)
	equal(t, strings.Replace(after, "cloakroom v0.0.0 => ./cloakroom-client\n", "", 1), before)

	// A checkout brings the modules of the server, but not those of the benchmark.
	after = sh(t, `cd "$1"; go mod edit -replace cloakroom="$2"; `+modules+`; go build cloakroom/client/...`, dir, checkout)
	contains(t, after, "github.com/jackc/pgx/v5 v5.7.5")
}

func TestTheGoClientHasTheFilesOfEverySystem(t *testing.T) {
	r := &release{tree: t.TempDir()}
	sh(t, `cd "$1"; mkdir -p client/sealed client/clienttest internal/win/pages node
		touch LICENSE internal/win/sum_arm64.s internal/win/sum.h internal/win/pages/a.txt internal/win/notes.txt
		printf 'module cloakroom\ngo 1.27.0\nrequire example.org/x v1.0.0\n' >go.mod
		for dir in client client/sealed client/clienttest node; do echo "package ${dir#*/}" >$dir/a.go; done
		echo 'package client; import _ "cloakroom/node"' >client/a_test.go
		echo 'package client; import _ "cloakroom/internal/win"' >client/a_windows.go
		printf 'package win\nimport "embed"\n//go:embed pages\nvar pages embed.FS\n' >internal/win/a.go`, r.tree)
	data, err := r.goClient()
	check(t, err)
	archive := filepath.Join(t.TempDir(), "archive")
	check(t, os.WriteFile(archive, data, 0o600))
	equal(t, sh(t, `tar -tf "$1" | grep -v '/$' | cut -d / -f 2- | xargs`, archive),
		"LICENSE client/a.go client/a_windows.go client/clienttest/a.go client/sealed/a.go go.mod "+
			"internal/win/a.go internal/win/pages/a.txt internal/win/sum.h internal/win/sum_arm64.s")

	sh(t, `echo 'package win; import _ "example.org/x"' >"$1/internal/win/a_plan9.go"`, r.tree)
	_, err = r.goClient()
	contains(t, fmt.Sprint(err), "internal/win imports example.org/x")
}
