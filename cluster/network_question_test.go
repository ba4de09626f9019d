package cluster

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/wire"
)

func TestANodeReportUsesTheGenericCallAndToleratesUnknownFields(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			cfg.Version = "version of " + name
			cfg.Usage = func() (reads, writes, memory uint64) { return 1 << 63, 2, 3 }
		})
		h.awaitTolerance(1)
		n1 := h.node("n1")
		h.kill("n3")
		before := n1.net.Calls(wire.State)
		states := n1.States(t.Context())
		if got := states["n2"]; len(states) != 2 || got.Version != "version of n2" || got.Usage.Reads != 1<<63 || got.Limit == 0 {
			t.Errorf("got %+v", states)
		}
		if n1.net.Calls(wire.State) != before {
			t.Error("the node was also asked with the call State")
		}

		reply, err := n1.net.Ask(t.Context(), "n2", wire.Generic, []byte(`{"name":"report","request":{"later":1},"later":2}`))
		for _, field := range strings.Fields("Version Level FreeDisk Memory Limit Warnings Usage Reads Writes Subjects") {
			if !strings.Contains(string(reply), `"`+field+`":`) {
				t.Errorf("the reply to a later release lacks %s: %s, %v", field, reply, err)
			}
		}
		for _, request := range []string{`{"name":"later","request":{}}`, `{"name":"report","request":1}`, `{`, ``} {
			if _, err := n1.net.Ask(t.Context(), "n2", wire.Generic, []byte(request)); !errors.Is(err, cloakroom.ErrMalformed) {
				t.Errorf("%s: got %v, want malformed", request, err)
			}
		}
	})
}
