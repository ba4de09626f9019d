//go:build linux

package hosts

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

// manualProxy is an nginx server in the manual.
type manualProxy struct {
	name, listen string
	browser      bool
}

var manualProxies = []manualProxy{
	{name: "plain", listen: "127.0.0.1:8280"},
	{name: "without a credential", listen: "127.0.0.1:8281"},
	{name: "browser", listen: "127.0.0.1:8280", browser: true},
}

// beyondReadTimeout is longer than the proxies wait for a read.
const beyondReadTimeout = 7 * time.Second

// proxyRig is nginx in front of three stand-ins for nodes.
type proxyRig struct {
	url    string
	nodes  []*httptest.Server
	client *http.Client
}

// start runs the proxy. The first stand-in answers with first, and the other two with others.
func (p manualProxy) start(t *testing.T, first, others http.HandlerFunc) *proxyRig {
	rig := &proxyRig{}
	for _, handler := range []http.HandlerFunc{first, others, others} {
		node := httptest.NewUnstartedServer(handler)
		t.Cleanup(node.Close)
		if p.browser {
			node.StartTLS()
		} else {
			node.Start()
		}
		rig.nodes = append(rig.nodes, node)
	}
	rig.client = &http.Client{Transport: rig.nodes[1].Client().Transport, Timeout: 30 * time.Second} // half of nginx's default
	addrs, err := ports.Free(2)
	must(t, err)
	r := &guideReader{folder: t.TempDir()}
	at := func(i int) string { return rig.nodes[i].Listener.Addr().String() }
	r.local = strings.NewReplacer("127.0.0.1:8200", at(0), "127.0.0.1:8201", at(1), "127.0.0.1:8202", at(2), "127.0.0.1:8280", addrs[0], "127.0.0.1:8281", addrs[1],
		"n1.example.org:8443", at(0), "n2.example.org:8443", at(1), "n3.example.org:8443", at(2), "listen 443", "listen "+addrs[0],
		"names.shop.example", "example.com", "/etc/ssl/names", r.folder, "/etc/ssl/certs/ca-certificates.crt", r.folder+"/fullchain.pem")
	addr := r.local.Replace(p.listen)
	if p.browser {
		key, err := x509.MarshalPKCS8PrivateKey(rig.nodes[0].TLS.Certificates[0].PrivateKey)
		must(t, err)
		r.save(t, "privkey.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
		r.save(t, "fullchain.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: rig.nodes[0].Certificate().Raw})))
		files, _ := r.saveFiles(t, "use/browser.md")
		r.startNginx(t, patientConnects.Replace(files["proxy.conf"]))
		rig.url = "https://" + addr
	} else {
		r.startNginx(t, patientConnects.Replace(r.proxyConfig(t)))
		rig.url = "http://" + addr
	}
	Await(t, defaultTimeout, func() error { // without a request, so that the test's first one goes to the first node
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return rig
}

// patientConnects keeps nginx from giving up on a healthy node when the machine stalls.
var patientConnects = strings.NewReplacer("proxy_connect_timeout 300ms", "proxy_connect_timeout 20s")

// send makes a call such as "GET /v1/schema", and returns the status.
func (rig *proxyRig) send(call string) (int, error) {
	method, path, _ := strings.Cut(call, " ")
	req, err := http.NewRequest(method, rig.url+path, strings.NewReader("{}"))
	if err != nil {
		return 0, err
	}
	answer, err := rig.client.Do(req)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// repeats returns the calls that the proxy must repeat at another node.
func (p manualProxy) repeats() []string {
	if p.browser {
		return []string{"POST /v1/resolve", "GET /cloakroom.js", "PUT /v1/subjects/1", "PATCH /v1/subjects/1"}
	}
	return []string{"POST /v1/resolve", "POST /v1/search", "POST /v1/arrange", "GET /v1/subjects/1?fields=email"}
}

func answerWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func hang(_ http.ResponseWriter, req *http.Request) {
	_, _ = io.Copy(io.Discard, req.Body) // only then does the server notice that the caller has left
	<-req.Context().Done()
}

// Every node answers 503 for a shard without a leader, or for a caller who overloads it. By default nginx then
// counts all nodes as dead. Stand-ins give those answers on demand.
func TestIntegrationProxiesServeOthersAfterA503(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	for _, p := range manualProxies {
		t.Run(p.name, func(t *testing.T) {
			var status atomic.Int64
			node := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }
			rig := p.start(t, node, node)
			for _, want := range []int{503, 503, 503, 200, 200, 200} {
				status.Store(int64(want))
				if got, err := rig.send("POST /v1/resolve"); got != want {
					t.Fatalf("the nodes answer %d, and the proxy %d: %v", want, got, err)
				}
			}
		})
	}
}

// Each call has an nginx of its own, which begins with the first node. They all run at once, because a hang takes six seconds.
func TestIntegrationProxiesRepeatACallAtAnotherNode(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, p := range manualProxies {
		for fault, first := range map[string]http.HandlerFunc{"answers 503": answerWith(503), "hangs": hang, "is dead": hang} {
			for _, call := range p.repeats() {
				rig := p.start(t, first, answerWith(200))
				if fault == "is dead" {
					rig.nodes[0].Close()
				}
				calls.Go(func() {
					if got, err := rig.send(call); got != 200 {
						t.Errorf("%s: one node %s, and %s gets %d: %v", p.name, fault, call, got, err)
					}
				})
			}
		}
	}
}

// The first node takes a write, and fails only after the timeout of a read. Another write may have followed by then.
func TestIntegrationProxiesDoNotRepeatAWriteThatHangs(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	failLate := func(_ http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		select {
		case <-req.Context().Done():
		case <-time.After(beyondReadTimeout):
		}
		panic(http.ErrAbortHandler)
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, p := range manualProxies {
		if p.browser {
			continue // it repeats writes, as the elements do
		}
		for _, call := range []string{"PUT /v1/subjects/1", "PATCH /v1/subjects/1", "POST /v1/subjects", "DELETE /v1/subjects/1"} {
			rig := p.start(t, failLate, answerWith(200))
			calls.Go(func() {
				if got, err := rig.send(call); got != http.StatusBadGateway {
					t.Errorf("%s: %s gets %d, and not the first node's failure: %v", p.name, call, got, err)
				}
			})
		}
	}
}

func TestIntegrationProxiesKeepASilentEventStreamOpen(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	stream := func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-time.After(beyondReadTimeout)
		fmt.Fprint(w, "event")
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, p := range manualProxies {
		if p.browser {
			continue // that listener has no events
		}
		rig := p.start(t, stream, stream)
		answer, err := rig.client.Get(rig.url + "/v1/events?cursor=1")
		must(t, err)
		calls.Go(func() {
			defer answer.Body.Close()
			if got, err := io.ReadAll(answer.Body); string(got) != "event" {
				t.Errorf("%s: the stream ends with %q: %v", p.name, got, err)
			}
		})
	}
}

func TestIntegrationProxiesSendAWritePastADeadNode(t *testing.T) {
	integration(t, "nginx")
	t.Parallel()
	for _, p := range manualProxies {
		rig := p.start(t, hang, answerWith(200))
		rig.nodes[0].Close()
		// nginx has one second for that, which a stalled machine may miss. Three calls in a row meet the dead node.
		Await(t, defaultTimeout, func() error {
			for range 3 {
				if got, err := rig.send("PATCH /v1/subjects/1"); got != 200 {
					return fmt.Errorf("%s: got %d: %v", p.name, got, err)
				}
			}
			return nil
		})
	}
}
