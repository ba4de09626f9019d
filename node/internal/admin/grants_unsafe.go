package admin

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/grants"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/signin"
	"cloakroom/node/internal/stage"
)

// delaysErasures reports whether g can erase only after a delay.
func delaysErasures(g *directory.Grant) bool {
	return g.Erases() && !hasOne(g.Actions, actions.Erase)
}

// unsafeWarnings warns if p can erase or change people without a budget, and names the command that limits it.
func unsafeWarnings(view *directory.View, p *directory.Principal) []string {
	g := &p.Grant
	addsOnly := view.Settings.Strict && view.MadeAlone(p)
	if addsOnly || isDevelopment(g) {
		return nil
	}
	var risks []string
	command := p.Name
	if g.Erases() && len(g.EraseBudgets) == 0 {
		risks = append(risks, "erase")
		command += " --erase-budget " + strings.Join(grants.DefaultEraseBudgets(), " --erase-budget ")
	}
	if actions.Any(g.Actions, actions.WritesValues) && len(g.ChangeBudgets) == 0 {
		risks = append(risks, "overwrite")
		command += " --change-budget " + strings.Join(fittingChangeBudgets(view, g), " --change-budget ")
	}
	if risks == nil {
		return nil
	}
	return []string{fmt.Sprintf("it can %s everybody without a budget: limit it with `cloakroom principals update %s`", strings.Join(risks, " and "), command)}
}

// isDevelopment reports whether g is the grant of `cloakroom dev`. No real cluster accepts two duties in one grant.
func isDevelopment(g *directory.Grant) bool {
	return hasOne(g.Actions, actions.Operate) && hasOne(g.Actions, actions.Access)
}

// fittingChangeBudgets returns the budgets for changes to advise for g. The default ones would refuse a gateway's sign-ins.
func fittingChangeBudgets(view *directory.View, g *directory.Grant) []string {
	if f := view.Schema.Field([]byte(signin.Field)); f != nil && slices.Contains(g.Fields, f.Number) {
		return []string{signin.ChangeBudget}
	}
	return grants.DefaultChangeBudgets()
}

// maxUnsafeNames keeps the warning of unsafeTokens short.
const maxUnsafeNames = 20

// unsafeTokens names the working principals that have a warning from unsafeWarnings. Only the directory's leader reports them.
func (m *Monitor) unsafeTokens() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready || !m.cfg.Cluster.Budgets().Leads() {
		return nil
	}
	view, now := m.cfg.Cluster.Directory(), m.cfg.Now().Unix()
	var names []string
	for _, p := range view.Principals {
		if principalState(p, now) == "live" && unsafeWarnings(view, p) != nil {
			names = append(names, p.Name)
		}
	}
	if names == nil {
		return nil
	}
	return []cluster.Warning{{
		Kind:   healthcode.UnsafeTokens.String(),
		Text:   "these tokens can erase or overwrite everybody without a budget: " + someOf(names),
		Action: "limit each with the command that `cloakroom principals list` prints for it, or revoke it",
	}}
}

func someOf(names []string) string {
	if more := len(names) - maxUnsafeNames; more > 0 {
		names = append(names[:maxUnsafeNames], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
