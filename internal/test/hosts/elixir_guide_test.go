//go:build linux

package hosts

import (
	"encoding/pem"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"cloakroom/internal/test/ports"
)

// The checks are in testdata/elixir_guide.exs.
func TestIntegrationElixirGuideCodeRunsAgainstARealNode(t *testing.T) {
	integration(t, "elixir")
	t.Parallel()
	addrs, err := ports.Free(4)
	must(t, err)
	r, blocks := pageInAFolder(t, "use/elixir.md", strings.NewReplacer())
	if len(blocks) != 3 || len(blocks["sh"]) != 1 || len(blocks["elixir"]) != 2 {
		t.Fatal("the page has a block that nothing runs")
	}
	outside := r.folder
	r.folder = filepath.Join(outside, "shop")
	for _, block := range append(blocks["elixir"], blocks["yaml"]...) {
		name := strings.Fields(block)[1]
		must(t, os.MkdirAll(filepath.Join(r.folder, filepath.Dir(name)), 0o700))
		r.save(t, name, block)
	}
	r.save(t, "cloakroom.ex", checkoutFile(t, "examples/elixir/cloakroom.ex"))
	plain := startLine(t, r, blocks["sh"][0], "--listen "+addrs[0])
	plain.AwaitLine(t, "In the same folder", defaultTimeout)
	shop := addCustomers(t, outside, addrs[0], addrs[1])
	must(t, plain.Stop(defaultTimeout))
	startLine(t, r, blocks["sh"][0], "--listen "+addrs[0]+" --advertise 127.0.0.1").AwaitLine(t, "ready https", defaultTimeout)
	shop.URL = "https://" + addrs[0]

	other := httptest.NewTLSServer(nil)
	other.Close()
	r.save(t, "other-ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw})))
	r.env = append(r.env, shop.Env()...)
	r.env = append(r.env, "DOWN=http://"+addrs[3], "OTHER_IP=https://"+forwardFromAnotherIP(t, addrs[0]), "LC_ALL=C.UTF-8", "ERL_FLAGS=+sbwt none +sbwtdcpu none +sbwtdio none")
	checks, err := filepath.Abs("testdata/elixir_guide.exs")
	must(t, err)
	stdout, stderr, code := run(r.command("elixir", checks))
	t.Log(stdout, stderr)
	if code != 0 || !strings.Contains(stdout, " 0 failures") {
		t.Errorf("exit code %d, want 0 and no failures", code)
	}
}

// forwardFromAnotherIP returns an address that leads to addr for one connection, and that no node's certificate names.
func forwardFromAnotherIP(t *testing.T, addr string) string {
	listener, err := net.Listen("tcp", "127.0.0.2:0")
	must(t, err)
	var copies sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		copies.Wait()
	})
	copies.Go(func() {
		caller, err := listener.Accept()
		if err != nil {
			return
		}
		defer caller.Close()
		node, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		defer node.Close()
		copies.Go(func() { io.Copy(caller, node) })
		io.Copy(node, caller)
	})
	return listener.Addr().String()
}
