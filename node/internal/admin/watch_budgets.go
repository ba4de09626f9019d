package admin

import (
	"fmt"
	"slices"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/node/internal/stage"
)

// maxBudgetWarnings keeps a node's warnings short.
const maxBudgetWarnings = 8

// budgetWarnings names the principals that this node has recently refused because of a budget. The
// directory's leader also names those that have used up a budget.
func (m *Monitor) budgetWarnings() (list []cluster.Warning) {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	budgets := m.cfg.Cluster.Budgets()
	leads := budgets.Leads()
	for _, p := range m.cfg.Cluster.Directory().Principals {
		if !p.Live() {
			continue
		}
		var full []directory.Budget
		for _, r := range m.cfg.Service().budgets.Refusals(p) {
			if !r.Actor {
				full = append(full, r.Budget)
				continue
			}
			text := fmt.Sprintf("%s has refused an actor of %s at the budget %v", m.cfg.Name, p.Name, r.Budget)
			if r.Full {
				text += ", because " + r.Detail()
			}
			list = append(list, cluster.Warning{Kind: healthcode.Budget.String(), Text: text,
				Action: "`audit query --principal " + p.Name + "` names the actor; if each actor needs more, run `cloakroom principals update " + p.Name + " --actor-budget PEOPLE/WINDOW" + otherBudgets("--actor-budget ", p.Grant.ActorBudgets, r.Budget) + "`"})
		}
		for _, b := range p.Grant.Budgets {
			if people, _ := budgets.Spending().Used(p.Name, b); slices.Contains(full, b) || leads && people >= b.People {
				list = append(list, cluster.Warning{Kind: healthcode.Budget.String(),
					Text:   fmt.Sprintf("%s is at its budget %v, and can read no new people", p.Name, b),
					Action: "if nobody expected that, suspend it; otherwise give mailings their own token, or run `cloakroom principals budget " + p.Name + " PEOPLE/WINDOW" + otherBudgets("", p.Grant.Budgets, b) + "`"})
			}
		}
	}
	return list[:min(len(list), maxBudgetWarnings)]
}

// otherBudgets returns the arguments that keep the budgets beside the reached one, because a command replaces all of a kind.
func otherBudgets(flag string, all []directory.Budget, reached directory.Budget) (args string) {
	for _, b := range all {
		if b != reached {
			args += fmt.Sprintf(" %s%v", flag, b)
		}
	}
	return args
}

// writeWarnings names the principals that have changed or erased unusually many people, or have used up a budget for
// that. Suspending or revoking the principal does not end the warning, because the damage is still there.
func (m *Monitor) writeWarnings() (list []cluster.Warning) {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	for _, p := range m.cfg.Cluster.Directory().Principals {
		for _, alarm := range m.cfg.Service().budgets.Alarms(p) {
			began := formatUnix(m.cfg.Now().Add(alarm.Began - m.cfg.Uptime()).Unix())
			verb := "changed"
			if alarm.Kind == directory.EraseBudget {
				verb = "erased"
			}
			text := fmt.Sprintf("%s has %s more than %d people within an hour at %s, beginning at %s", p.Name, verb, alarm.Limit.People, m.cfg.Name, began)
			if alarm.Spent {
				text = fmt.Sprintf("%s has reached its %s budget %v at %s, with calls that began after %s", p.Name, alarm.Kind, alarm.Limit, m.cfg.Name, began)
			}
			list = append(list, cluster.Warning{Kind: healthcode.UnusualWrites.String(), Text: text,
				Action: "if that is a mistake, suspend it, list the people with `audit query --principal " + p.Name + " --changes --from " + began +
					" --to now`, and see docs/operate/undo.md; if it is intended, run `cloakroom principals budget " + p.Name + " --" + string(alarm.Kind) + "-budget PEOPLE/WINDOW" +
					otherBudgets("--"+string(alarm.Kind)+"-budget ", p.Grant.BudgetsOf(alarm.Kind), alarm.Limit) + "`"})
		}
	}
	return list[:min(len(list), maxBudgetWarnings)]
}
