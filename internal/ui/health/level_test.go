package health

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
)

func TestBelowLevel10SeveralPeopleAreWarnedOfKeptApprovals(t *testing.T) {
	for want, dualControl := range map[bool]*bool{true: new(true), false: nil} {
		c := healthyCluster(3, 3)
		c.Level, c.NewestLevel = 9, 10
		c.Access = &sysapi.AccessStatus{Strict: true, DualControl: dualControl}
		r := c.Judge()
		text := fmt.Sprint(r.Warnings)
		if !r.Well || !strings.Contains(text, "settings set level 10") || strings.Contains(text, "keep an approval") != want {
			t.Errorf("several people %t: got %+v", want, r)
		}
	}
}
