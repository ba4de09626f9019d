//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// The guide is entered as written. Only the ports differ, and the client comes from the checkout.
func TestClientsGoShop(t *testing.T) {
	needsClients(t)
	t.Parallel()
	addrs, err := ports.Free(4)
	must(t, err)
	checkout, err := filepath.Abs("../../..")
	must(t, err)
	r := &guideReader{folder: t.TempDir(), env: append(startPostgres(t, addrs[3]), "PATH="+filepath.Dir(program(t, ""))+":"+os.Getenv("PATH"), "GOWORK=off",
		"GOFLAGS=-vet=off "+os.Getenv("GOFLAGS"))} // vet would compile everything again
	r.local = strings.NewReplacer("127.0.0.1:8200", addrs[0], "$ tar -xf ../cloakroom/dist/cloakroom_*_go-client.tar.gz\n", "$ cat '"+checkout+"'/go.sum '"+checkout+"'/bench/go.sum >go.sum\n",
		"=./cloakroom-client", "='"+checkout+"'")
	r.save(t, "state", "")
	_, entries := r.saveFiles(t, "use/go.md")
	use, err := os.ReadFile("testdata/go_shop_use.txt")
	must(t, err)
	r.save(t, "use_test.go", string(use))
	up := r.command("bash", "-c", "RUNTIME_DIRECTORY=$PWD exec "+entries[0]+" --memory-lock off --listen "+addrs[0])
	p := start(t, up)
	p.AwaitLine(t, "In the same folder", defaultTimeout)
	r.env = append(r.env, addCustomers(t, r.folder, addrs[0], addrs[1]).Env()...)
	for _, entry := range entries[1:] {
		command, _ := splitEntry(entry)
		if stdout, stderr, code := run(t.Context(), r.command("bash", "-c", command)); code != 0 {
			t.Fatalf("$ %s\n%s%s", command, stdout, stderr)
		}
	}
	must(t, p.Stop(defaultTimeout))
}
