package health

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnOldLevelIsAWarningThatNamesWhatHoldsIt(t *testing.T) {
	c := healthyCluster(3, 3)
	c.Level, c.NewestLevel = 10, 11
	c.Nodes[1].Version = "0.12.0"
	c.Checkup.LevelHolds = []string{"n2 runs 0.12.0", "n3 does not answer"}
	r := c.Judge()
	text := fmt.Sprint(r.Warnings)
	if !r.Well || !strings.Contains(text, "but n2 runs 0.12.0, and n3 does not answer") || !strings.Contains(text, "settings set level 11") {
		t.Errorf("got %+v", r)
	}
}
