//go:build linux

package hosts

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// Both servers of integrate.md get the lines of tls.md, in front of real nodes.
func TestIntegrationNginxVerifiesTheNodes(t *testing.T) {
	integration(t, "nginx", "openssl")
	t.Parallel()
	f := newFleet(t, nil)
	for _, name := range []string{"n1", "n2", "n3"} {
		n := f.Node(name)
		config := strings.Replace(readText(t, n.Config()), "api: {", "api: { tls: internal, names: cloakroom.example.org,", 1)
		must(t, os.WriteFile(n.Config(), []byte(config), 0o600))
	}
	n1 := f.Bootstrap("n1")
	f.Join(n1, "n2", "n3")
	token := strings.TrimSpace(n1.Do("access", "principals", "create", "app", "--role", "app"))
	ca := n1.Do("operator", "nodes", "ca")
	other := &guideReader{folder: t.TempDir()}
	mustRun(t, other.command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=other", "-keyout", "key.pem", "-out", "ca.pem"))

	for _, c := range []struct {
		title, ca, name, log string
		status               int
	}{
		{"verified", ca, "cloakroom.example.org", "", http.StatusOK},
		{"wrong authority", readText(t, other.folder+"/ca.pem"), "cloakroom.example.org", "certificate verify error", http.StatusBadGateway},
		{"wrong name", ca, "other.example.org", "certificate does not match", http.StatusBadGateway},
	} {
		t.Run(c.title, func(t *testing.T) {
			addrs, err := ports.Free(2)
			must(t, err)
			api := func(name string) string { return f.Node(name).Place.Address(API) }
			r := &guideReader{folder: t.TempDir()}
			r.local = strings.NewReplacer("127.0.0.1:8200", api("n1"), "127.0.0.1:8201", api("n2"), "127.0.0.1:8202", api("n3"),
				"127.0.0.1:8280", addrs[0], "127.0.0.1:8281", addrs[1], "THE-TOKEN", token, "/etc/nginx", r.folder, "cloakroom.example.org", c.name)
			r.save(t, "cloakroom-ca.pem", c.ca)
			nginx := r.startNginx(t, r.proxyConfigWithTLS(t))
			for addr, token := range map[string]string{addrs[0]: token, addrs[1]: ""} {
				Await(t, defaultTimeout, func() error { return resolveGets(c.status, addr, token) })
			}
			Await(t, defaultTimeout, func() error {
				if !strings.Contains(nginx.Log(), c.log) {
					return fmt.Errorf("the log of nginx lacks %q", c.log)
				}
				return nil
			})
		})
	}
}

// proxyConfigWithTLS changes the configuration of integrate.md as tls.md says.
func (r *guideReader) proxyConfigWithTLS(t *testing.T) string {
	block := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindStringSubmatch(readText(t, "../../../docs/operate/tls.md"))
	if block == nil {
		t.Fatal("tls.md has no lines for nginx")
	}
	changes := strings.NewReplacer("http://cloakroom", "https://cloakroom", "server {\n", "server {\n"+r.local.Replace(block[1]))
	return changes.Replace(r.proxyConfig(t))
}

// resolveGets returns an error unless a resolve at addr gets that status. With an empty token, it sends none.
func resolveGets(status int, addr, token string) error {
	body := `{"ids":["00000000-0000-4000-8000-000000000001"],"fields":["display_name"],"purpose":"display"}`
	req, err := http.NewRequest(http.MethodPost, "http://"+addr+"/v1/resolve", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != status {
		return fmt.Errorf("a resolve at %s gets %d, and not %d", addr, answer.StatusCode, status)
	}
	return nil
}
