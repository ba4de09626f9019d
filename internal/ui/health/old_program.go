package health

import (
	"fmt"

	"cloakroom/internal/healthcode"
)

// addOldProgram reports a node that was refused, because its program lacks the cluster's level.
func (c *Cluster) addOldProgram(r *Report, name string) {
	text := fmt.Sprintf("%s cannot start, because its program (%s) is too old for the cluster's level %d",
		name, c.checkup(name).OldProgram, c.Level)
	action := "upgrade the program on " + name + " to " + c.Version + " and start it"
	if c.listed(name).Replicas == 0 {
		action += ", or give up its join with `cloakroom nodes remove " + name + "`"
	}
	r.addFinding(healthcode.OldProgram, name, text, action)
}
