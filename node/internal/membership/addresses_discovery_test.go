package membership

import (
	"errors"
	"log/slog"
	"testing"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
)

// A node has its keys a moment before its stage says so. The port warns about an error
// that it cannot send, such as [cloakroom.ErrSealed].
func TestASealedNodeAnswersAnAddressExchangeWithErrUnavailable(t *testing.T) {
	b := &AddressBook{node: &self.Node{Stage: &stage.Tracker{Logger: slog.New(slog.DiscardHandler)}}}
	b.node.Stage.Set(stage.Sealed)
	if _, err := b.ServeExchange(t.Context(), cluster.Peer{}, nil); !errors.Is(err, cloakroom.ErrUnavailable) {
		t.Error(err)
	}
}
