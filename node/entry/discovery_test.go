package entry

import (
	"errors"
	"log/slog"
	"testing"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/node/stage"
)

// A node has its keys a moment before its stage says so. The port warns about an error
// that it cannot send, such as [cloakroom.ErrSealed].
func TestAnEarlyMeetingIsPutOff(t *testing.T) {
	d := &Door{cfg: Config{Stage: &stage.Tracker{Logger: slog.New(slog.DiscardHandler)}}}
	d.cfg.Stage.Set(stage.Sealed)
	if _, err := d.serveMeet(t.Context(), cluster.Peer{}, nil); !errors.Is(err, cloakroom.ErrUnavailable) {
		t.Error(err)
	}
}
