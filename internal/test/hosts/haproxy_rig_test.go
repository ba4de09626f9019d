//go:build linux

package hosts

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// sharedName is the DNS name of all nodes in the shipped file, and sharedLabel is its record in a [dnsServer].
const (
	sharedName  = "cloakroom.example.org"
	sharedLabel = "cloakroom"
)

// haproxy runs deploy/haproxy/haproxy.cfg with a name server of its own.
type haproxy struct {
	*Process
	URL    string
	dns    *dnsServer
	folder string
	config string // the file's path
}

// startHAProxy starts the shipped file for the nodes at ips, which share a port. edits are further pairs of old and new text.
func startHAProxy(t *testing.T, ca, port string, ips []string, edits ...string) *haproxy {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	addrs, err := ports.Free(1)
	must(t, err)
	h := &haproxy{URL: "http://" + addrs[0], dns: serveDNS(t, conn), folder: t.TempDir()}
	h.config = filepath.Join(h.folder, "haproxy.cfg")
	h.dns.set(sharedLabel, ips...)

	config := readText(t, "../../../deploy/haproxy/haproxy.cfg")
	edits = append(edits,
		"/etc/haproxy/", h.folder+"/",
		"    user haproxy\n    group haproxy\n", "", // only root can change its user
		"parse-resolv-conf", "nameserver test "+conn.LocalAddr().String(),
		"bind 127.0.0.1:8280", "bind "+addrs[0],
		":8200", ":"+port)
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(config, edits[i]) {
			t.Fatalf("haproxy.cfg lacks %q", edits[i])
		}
		config = strings.Replace(config, edits[i], edits[i+1], 1)
	}
	must(t, os.WriteFile(filepath.Join(h.folder, "cloakroom-ca.pem"), []byte(ca), 0o600))
	must(t, os.WriteFile(h.config, []byte(config), 0o600))

	h.Process = start(t, h.command("-db"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("HAProxy printed:\n%s", h.Log())
		}
	})
	return h
}

// command returns HAProxy with the file. The C library asks no name server, so it knows only the names of /etc/hosts.
func (h *haproxy) command(flags ...string) *exec.Cmd {
	cmd := exec.Command("haproxy", append(flags, "-f", h.config)...)
	cmd.Dir = h.folder
	cmd.Env = append(os.Environ(), "RES_OPTIONS=attempts:0")
	return cmd
}

// awaitReady waits until a node answers through the proxy.
func (h *haproxy) awaitReady(t *testing.T) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	Await(t, defaultTimeout, func() error {
		if a := send(client, "", "haproxy", "GET", h.URL+"/readyz", ""); a.code != http.StatusOK {
			return fmt.Errorf("%v\n%s", a, h.Log())
		}
		return nil
	})
}

// checkHoldsNone fails the test if the proxy has printed one of the texts, or has written a file.
func (h *haproxy) checkHoldsNone(t *testing.T, texts ...string) {
	t.Helper()
	for i, text := range texts {
		if h.Printed(text) {
			t.Errorf("HAProxy has printed text %d", i)
		}
	}
	files, err := os.ReadDir(h.folder)
	must(t, err)
	if len(files) != 2 {
		t.Errorf("HAProxy's folder has %v, want only its two files", files)
	}
}

// sharedPort is a [Place] whose API listens on an IP address of its own, because nodes behind one name have one port.
type sharedPort struct {
	Place
	api string
}

func (p sharedPort) Address(role Role) string {
	if role == API {
		return p.api
	}
	return p.Place.Address(role)
}

// freePort returns a port that no other test takes, on any loopback address.
func freePort(t *testing.T) string {
	t.Helper()
	addrs, err := ports.Free(1)
	must(t, err)
	_, port, err := net.SplitHostPort(addrs[0])
	must(t, err)
	return port
}
