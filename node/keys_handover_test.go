package node_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/node"
)

// A killed node hands over no keys, because its memory may be unmapped.
func TestJoiningBesideAKilledNodeFailsToCopyItsKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		first := mustStart(t)
		first.crash()
		cfg := devConfig()
		cfg.Name, cfg.Beside = "n2", []*node.Node{first.node}
		n, err := node.New(t.Context(), cfg)
		if err == nil {
			n.Close()
			t.Fatal("joined a cluster that is gone")
		}
		if !errors.Is(err, cloakroom.ErrUnavailable) || !strings.Contains(err.Error(), "take over the keys") {
			t.Errorf("got %v", err)
		}
	})
}
