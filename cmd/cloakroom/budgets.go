package main

import (
	"fmt"
	"strings"

	"cloakroom/client"
)

// usedCell shows how many people count against each budget of a principal.
func usedCell(used []client.BudgetUse) string {
	cells := make([]string, len(used))
	for i, u := range used {
		if cells[i] = fmt.Sprint(u.People); u.Reserved > 0 {
			cells[i] += fmt.Sprintf("+%d reserved", u.Reserved)
		}
	}
	return strings.Join(cells, ",")
}

// budgetRows names the principals that may read any number of people.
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
