package console

import (
	"testing"

	"cloakroom/client"
	"cloakroom/internal/ui/health"
)

func TestTheHeadingNamesANodeOnlyIfOthersAreNotSealed(t *testing.T) {
	sealed := client.Public{Node: "n1", Stage: "sealed", Sealed: true}
	for want, other := range map[string]client.Public{"the cluster is sealed": sealed, "n1 is sealed": {Stage: "starting"}} {
		s := &snapshot{Report: health.OfNode(&sealed, ""), Asked: []asked{{Public: sealed}, {Public: other}, {}}}
		if speakOfAllSealed(s); s.Report.Problems[0].Text != want {
			t.Errorf("got %+v, want %q", s.Report, want)
		}
	}
}
