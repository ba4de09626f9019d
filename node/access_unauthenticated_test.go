package node_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/node/internal/membership"
)

// Unauthenticated callers used to be able to grow the audit log and the node's log without limit.
func TestUnauthenticatedCallsDoNotFillTheLogs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		token, err := membership.ParseJoinToken(e.token())
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			e.call("GET", "/v1/schema", "", "Authorization", "Bearer nobody").want(t, 401, "unauthenticated")
			if _, _, err := (cluster.AnonymousClient{Addr: token.Addresses[0], Pin: token.Pin, Carrier: network(t), Now: time.Now}).Ask(t.Context(), []byte("garbage")); err != nil {
				t.Fatal(err)
			}
		}
		audit := e.node.AuditLines()
		for _, outcome := range []string{"unauthenticated", "unreadable"} {
			if n := strings.Count(audit, `"outcome":"`+outcome+`"`); n != 10 {
				t.Errorf("%d lines of %s, want 10", n, outcome)
			}
		}
		if n := strings.Count(e.logs.String(), "a node was not let in"); n != 10 {
			t.Errorf("%d lines in the log", n)
		}
	})
}

// An unauthenticated caller chooses the names in its request, so they may be personal data.
func TestUnauthenticatedInputIsNotLogged(t *testing.T) {
	t.Parallel()
	e := newCluster(t, options{nodes: 1})
	way := e.operatorTransport()
	req, err := http.NewRequestWithContext(t.Context(), "DELETE", "http://node/v1/sys/nodes/ada.lovelace", nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := way.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	audit := e.node.AuditLines()
	if answer.StatusCode != 401 || !strings.Contains(audit, `"action":"remove-node"`) || strings.Contains(audit, "lovelace") {
		t.Errorf("%d:\n%s", answer.StatusCode, audit)
	}
}
