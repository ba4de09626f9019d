package node_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cloakroom/cluster/cert"
	"cloakroom/node"
)

// onlyPublic reports whether a page of metrics has nothing but the state of the node.
var onlyPublic = regexp.MustCompile(`^((# \w+ )?cloakroom_(stage|sealed|ready)\b.*\n)+$`).MatchString

func wantLines(t *testing.T, page string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(page, "\n"+line) {
			t.Errorf("the metrics lack %s", line)
		}
	}
}

// getFromBothPorts opens the operator port. It returns a function that sends a GET to that port and to
// the API, and verifies TLS against the authority.
func (l *testCluster) getFromBothPorts(authority []byte) func(path, token string, status int) []string {
	operators := serve(l.t, l.node.ServeOperators)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	client := httpClient(l.t, &tls.Config{RootCAs: roots, ServerName: cert.ServerName})
	return func(path, token string, status int) (bodies []string) {
		l.t.Helper()
		for _, base := range []string{l.url, "https://" + operators} {
			req, err := http.NewRequest("GET", base+path, nil)
			l.must(err)
			if token != "" {
				req.Header.Set("Authorization", "Bearer "+token)
			}
			resp, err := client.Do(req)
			l.must(err)
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != status {
				l.t.Fatalf("%s at stage %s: got %d, want %d (%v)", req.URL, l.node.Stage(), resp.StatusCode, status, err)
			}
			bodies = append(bodies, string(body))
		}
		return bodies
	}
}

func TestMetricsAndLivezAnswerAtEveryStage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		authority, err := l.node.Membership().Authority()
		l.must(err)
		l.kill("n1")
		starting := l.startSealed()
		get := l.getFromBothPorts(authority)
		for _, at := range []node.Stage{node.Joining, node.Pending, node.Removed, node.Sealed} {
			l.node.SetStage(at)
			get("/livez", "", 200)
			for _, token := range []string{allToken, "unknown", ""} {
				for _, page := range get("/metrics", token, 200) {
					wantLines(t, page, `cloakroom_stage{stage="`+at.String()+`"} 1`, "cloakroom_ready 0")
					if !onlyPublic(page) {
						t.Errorf("stage %s shows more than its state:\n%s", at, page)
					}
				}
			}
		}
		if strings.Contains(l.node.AuditLines(), `"metrics"`) {
			t.Error("the scrapes fill the audit log")
		}

		for k := range 2 {
			_, err := l.node.Membership().Unseal(t.Context(), l.share(k))
			l.must(err)
		}
		await(t, "the node has loaded its data", func() bool {
			get("/livez", "", 200)
			get("/metrics", allToken, 200)
			return l.node.Stage() == node.Ready
		})
		starting.waitReady()
		get("/metrics", "", 401)
		for _, page := range get("/metrics", allToken, 200) {
			wantLines(t, page, `cloakroom_stage{stage="ready"} 1`, "cloakroom_sealed 0", "cloakroom_disk_free_bytes ",
				`cloakroom_requests_shed_total{reason="limit"} 0`, "process_open_fds ", "go_goroutines ")
		}

		l.node.Leave(0)
		get("/livez", "", 200)
		for _, page := range get("/metrics", allToken, 200) {
			wantLines(t, page, `cloakroom_stage{stage="stopping"} 1`, `cloakroom_stage{stage="ready"} 0`, "cloakroom_ready 0")
		}
	})
}
