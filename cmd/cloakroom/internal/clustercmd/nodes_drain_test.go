package clustercmd

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/ui/cli"
)

// drainingNode plays the operator port of three nodes, of which n1 is draining and leads everything.
type drainingNode struct {
	n1     func(since time.Duration) string // the members of its entry in the list of nodes
	n2     string                           // further members of n2 in the status
	behind int                              // the replicas of n2 that have not caught up
	unsafe bool                             // the answer of safe-to-stop
	began  time.Time
}

func (d drainingNode) RoundTrip(r *http.Request) (*http.Response, error) {
	const voter = `{"node":"%s","state":"voter","alive":true}`
	group := fmt.Sprintf(`{"leader":"n1","majority":true,"members":[`+voter+`,`+voter+`,`+voter+`]}`, "n1", "n2", "n3")
	w := httptest.NewRecorder()
	switch {
	case strings.HasSuffix(r.URL.Path, "/n1"):
		fmt.Fprintf(w, `{"name":"n1",%s}`, d.n1(time.Since(d.began)))
	case strings.HasSuffix(r.URL.Path, "/safe-to-stop"):
		fmt.Fprintf(w, `{"safe":%v,"reasons":["n2 does not answer now"]}`, !d.unsafe)
	case strings.HasSuffix(r.URL.Path, "/nodes"):
		fmt.Fprint(w, `{"nodes":[]}`)
	default:
		fmt.Fprintf(w, `{"node":"n1","stage":"ready","ready":true,"directory":%s,"shards":[%[1]s],
			"nodes":[{"name":"n1","alive":true},{"name":"n2","alive":true%s},{"name":"n3","alive":true}],
			"checkup":{"replication":3,"nodes":[{"name":"n1","answers":true},{"name":"n2","answers":true,"behind":%d},{"name":"n3","answers":true}]}}`,
			group, d.n2, d.behind)
	}
	return w.Result(), nil
}

func TestDrainExitsWithZeroOnlyIfTheRequestedDrainHasFinished(t *testing.T) {
	const (
		emptied  = `"alive":true,"drain":{"done":true,"audit":{"state":"done","to":"n2"}}`
		leading  = `"alive":true,"leads":2,"drain":{"leaders_only":true,"left":2}`
		relieved = `"alive":true,"replicas":2,"drain":{"leaders_only":true,"done":true}`
		slowDisk = `,"warnings":[{"kind":"disk-slow","text":"the disk of n2 is slow"}]`
	)
	always := func(n1 string) func(time.Duration) string { return func(time.Duration) string { return n1 } }
	for _, tt := range []struct {
		what        string
		leadersOnly bool
		node        drainingNode
		code        int
		says, never string
		within      time.Duration
	}{
		{"empty", false, drainingNode{n1: always(emptied)}, 0, "holds nothing and can be stopped", "warning", 0},
		{"empty, and not safe to stop", false, drainingNode{n1: always(emptied), unsafe: true}, 0, "do not stop n1 until", "can be stopped", 0},
		{"empty and down", false, drainingNode{n1: always(`"drain":{"done":true}`)}, 0, "may still hold encrypted files", "holds nothing", 0},
		{"changed to leaders only", false, drainingNode{n1: always(relieved)}, 3, "changed its drain to --leaders-only", "is drained", 0},
		{"changed to a full drain", true, drainingNode{n1: always(`"drain":{"left":2}`)}, 0, "leads nothing", "warning", 0},
		{"nobody else may lead", true, drainingNode{n1: always(`"leads":2,"drain":{"leaders_only":true,"done":true,"left":2}`)},
			0, "still leads 2 of the groups", "leads nothing", 0},
		{"a leader refuses a slow node", true, drainingNode{n1: always(leading), n2: slowDisk}, 3, "the disk of n2 is slow", "leads nothing", 35 * time.Second},
		{"so does a full drain with nowhere to go", false, drainingNode{n1: always(`"leads":2,"drain":{"left":2,"nowhere":true}`), n2: slowDisk},
			3, "the disk of n2 is slow", "is drained", 35 * time.Second},
		{"a slow node hands the leaders back", true, drainingNode{n2: slowDisk, n1: func(since time.Duration) string {
			return fmt.Sprintf(`"leads":%d,"drain":{"leaders_only":true}`, 1+since/time.Second%2)
		}}, 3, "the disk of n2 is slow", "leads nothing", 35 * time.Second},
		{"a voter catches up", true, drainingNode{behind: 1, n1: func(since time.Duration) string {
			if since < 2*time.Minute {
				return leading
			}
			return relieved
		}}, 0, "leads nothing", "warning", 3 * time.Minute},
		{"it never does", true, drainingNode{n1: always(leading), behind: 1}, 3, "n2 have not caught up", "leads nothing", 6 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			tt.node.began = time.Now()
			server, err := client.New(client.Config{Addr: "http://127.0.0.1:1", Transport: tt.node})
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			var said bytes.Buffer
			code := 0
			if err := waitForDrain(t.Context(), &cli.Env{Out: &said, Err: &said}, server, "n1", tt.leadersOnly); err != nil {
				code = failure.ExitCode(err)
				said.WriteString(err.Error())
			}
			took := time.Since(tt.node.began)
			if code != tt.code || took > tt.within || !strings.Contains(said.String(), tt.says) || strings.Contains(said.String(), tt.never) {
				t.Errorf("%s: ended with %d after %v:\n%s", tt.what, code, took, &said)
			}
		})
	}
}
