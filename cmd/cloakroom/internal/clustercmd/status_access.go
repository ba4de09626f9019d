package clustercmd

import (
	"fmt"
	"strings"

	"cloakroom/internal/sysapi"
)

// accessRows returns the status rows about access control. s is nil for an older node.
func accessRows(s *sysapi.AccessStatus) (rows [][]string) {
	if s == nil {
		return nil
	}
	state, when := "strict", ""
	if !s.Strict {
		state, when = "not strict: see `cloakroom settings set --help`", " once access is strict"
	}
	rows = append(rows, []string{"access", state})
	if s.FewApprovers {
		rows = append(rows, []string{"dual control", "on, but fewer than two people have the action access, so no new grant can be approved: see `cloakroom principals reinstate --help`"})
	} else if s.DualControl != nil && *s.DualControl {
		rows = append(rows, []string{"dual control", "on"})
	} else if s.DualControl != nil {
		rows = append(rows, []string{"dual control", "off, so one person can act as two: at level 2, run `cloakroom settings set access.dual_control true`"})
	}
	if len(s.NeedApproval) > 0 {
		rows = append(rows, []string{"need approval", strings.Join(s.NeedApproval, ", ") + ": cannot change stored people" + when + "; see `cloakroom principals confirm`"})
	}
	if len(s.EraseSomeFields) > 0 {
		rows = append(rows, []string{"lack fields", strings.Join(s.EraseSomeFields, ", ") + ": cannot erase a person" + when + ", which takes all fields"})
	}
	if s.AnyPurpose > 0 {
		rows = append(rows, []string{"any purpose", fmt.Sprintf("%d of the grants; see `cloakroom principals list`", s.AnyPurpose)})
	}
	if s.Waiting > 0 {
		rows = append(rows, []string{"approvals", fmt.Sprintf("%d waiting; see `cloakroom approvals list`", s.Waiting)})
	}
	return rows
}

// budgetRows returns a status row with the principals that have no budget, if there are any.
func (s *nodeStatus) budgetRows() [][]string {
	if len(s.NoBudget) == 0 {
		return nil
	}
	const few = 10
	names := strings.Join(s.NoBudget[:min(len(s.NoBudget), few)], ", ")
	if len(s.NoBudget) > few {
		names += fmt.Sprintf(" and %d more", len(s.NoBudget)-few)
	}
	return [][]string{{"no budget", names + " may read any number of people"}}
}
