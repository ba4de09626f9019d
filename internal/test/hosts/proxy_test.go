//go:build linux

package hosts

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cloakroom/internal/test/ports"
)

// Every node answers 503 for a shard without a leader, or for a caller who overloads it. By default nginx then
// counts all nodes as dead. Stand-ins give those answers on demand.
func TestIntegrationProxiesServeOthersAfterA503(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	for page, secure := range map[string]bool{"use/integrate.md": false, "use/browser.md": true} {
		t.Run(page, func(t *testing.T) {
			var status atomic.Int64
			status.Store(http.StatusServiceUnavailable)
			nodes := make([]*httptest.Server, 3)
			for i := range nodes {
				nodes[i] = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
				t.Cleanup(nodes[i].Close)
				if secure {
					nodes[i].StartTLS()
				} else {
					nodes[i].Start()
				}
			}
			addrs, err := ports.Free(2)
			must(t, err)
			r, url := &guideReader{folder: t.TempDir()}, "http://"+addrs[0]
			at := func(i int) string { return nodes[i].Listener.Addr().String() }
			r.local = strings.NewReplacer("127.0.0.1:8200", at(0), "127.0.0.1:8201", at(1), "127.0.0.1:8202", at(2), "127.0.0.1:8280", addrs[0], "127.0.0.1:8281", addrs[1],
				"n1.example.org:8443", at(0), "n2.example.org:8443", at(1), "n3.example.org:8443", at(2), "listen 443", "listen "+addrs[0],
				"names.shop.example", "example.com", "/etc/ssl/names", r.folder, "/etc/ssl/certs/ca-certificates.crt", r.folder+"/fullchain.pem")
			if secure {
				key, err := x509.MarshalPKCS8PrivateKey(nodes[0].TLS.Certificates[0].PrivateKey)
				must(t, err)
				r.save(t, "privkey.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
				r.save(t, "fullchain.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: nodes[0].Certificate().Raw})))
				files, _ := r.saveFiles(t, page)
				r.startNginx(t, files["proxy.conf"])
				url = "https://" + addrs[0]
			} else {
				r.startProxy(t)
			}
			resolve := func() (int, error) {
				answer, err := nodes[0].Client().Post(url+"/v1/resolve", "application/json", strings.NewReader("{}"))
				if err != nil {
					return 0, err
				}
				return answer.StatusCode, answer.Body.Close()
			}
			Await(t, defaultTimeout, func() error {
				_, err := resolve()
				return err
			})
			for _, want := range []int{503, 503, 503, 200, 200, 200} {
				status.Store(int64(want))
				if got, err := resolve(); got != want {
					t.Fatalf("the nodes answer %d, and the proxy %d: %v", want, got, err)
				}
			}
		})
	}
}
