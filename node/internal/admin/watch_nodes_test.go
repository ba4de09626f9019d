package admin

import (
	"slices"
	"testing"
)

// A node that restarts quickly is not reported as absent. One that stays down is reported once.
func TestANodeThatStaysDownIsReportedOnceButAQuickRestartIsNot(t *testing.T) {
	a := unheard{}
	for second := range 3 * missedAfter {
		unreachable := []string{"n3"}
		if second < missedAfter-1 {
			unreachable = append(unreachable, "n2") // n2 restarts
		}
		missed, back := a.update(unreachable)
		if want := second == missedAfter-1; slices.Contains(missed, "n3") != want || len(missed) > 1 || len(back) > 0 {
			t.Errorf("after %d s: missed %v, back %v", second+1, missed, back)
		}
	}
	if missed, back := a.update(nil); len(missed) > 0 || !slices.Equal(back, []string{"n3"}) {
		t.Errorf("when it is back: missed %v, back %v", missed, back)
	}
}
