package clustercmd

import (
	"testing"

	"cloakroom/internal/ui/health"
)

func TestOnlyANewStepOfCatchingUpIsProgress(t *testing.T) {
	seen := seenSteps{}
	for _, step := range []struct {
		code, text string
		want       bool
	}{
		{"catching-up", "replicas of 16 shards are being copied or moved", true},
		{"catching-up", "replicas of 15 shards are being copied or moved", true},
		{"catching-up", "replicas of 16 shards are being copied or moved", false},
		{"node-down", "n2 does not answer n1", false},
	} {
		if got := seen.add([]health.Finding{{Code: step.code, Text: step.text}}); got != step.want {
			t.Errorf("%s: got %v", step.text, got)
		}
	}
}
