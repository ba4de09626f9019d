package admin

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/stage"
)

// delaysErasures reports whether g can erase only after a delay.
func delaysErasures(g *directory.Grant) bool {
	return g.Erases() && !hasOne(g.Actions, actions.Erase)
}

// safeModel returns the name of a principal that can erase only after a delay, or "" if there is none.
// A suspended one counts, because that is how an operator stops a faulty script. So does an application
// that has got erase beside its delay: that must not end the warnings.
func safeModel(view *directory.View, now int64) string {
	var name, widened string
	for _, p := range view.Principals {
		switch {
		case p.Revoked || principalExpired(p, now):
		case delaysErasures(&p.Grant) && (name == "" || p.Name == "app"):
			name = p.Name
		case p.Name == "app" && p.Request == directory.Digest{} && hasOne(p.Grant.Actions, actions.ScheduleErase):
			widened = p.Name
		}
	}
	return cmp.Or(name, widened)
}

// unsafeWarnings warns if p can erase at once, or change people without a budget. model is the result of safeModel.
func unsafeWarnings(view *directory.View, p *directory.Principal, model string) []string {
	if model == "" || view.Settings.Strict && view.MadeAlone(p) || asFounded(p) {
		return nil
	}
	var risks, remedies []string
	command := p.Name
	if hasOne(p.Grant.Actions, actions.Erase) {
		risks, remedies = append(risks, "erase people at once and for good"), append(remedies, "the action schedule-erase in place of erase")
		command += " --action schedule-erase"
		for _, a := range p.Grant.Actions { // the flag replaces all actions
			if a != actions.Erase && a != actions.ScheduleErase {
				command += "," + string(a)
			}
		}
	}
	if actions.Any(p.Grant.Actions, actions.WritesValues) && len(p.Grant.ChangeBudgets) == 0 {
		risks, remedies = append(risks, "overwrite everybody without a budget, which loses for good what no backup has"), append(remedies, "a --change-budget")
		command += " --change-budget 1000/1h"
	}
	if risks == nil {
		return nil
	}
	return []string{fmt.Sprintf("it can %s: give it %s with `cloakroom principals update %s`, and create tokens for scripts with `--like %s`",
		strings.Join(risks, ", and "), strings.Join(remedies, " and "), command, model)}
}

// asFounded reports whether p is the auditor or the application that the founding or a restore made, and is no more
// dangerous than it was then. Only those principals have no request.
func asFounded(p *directory.Principal) bool {
	g := &p.Grant
	switch name, _, _ := strings.Cut(p.Name, "-restored-"); {
	case p.Request != directory.Digest{}:
		return false
	case name == "auditor":
		return !actions.Any(g.Actions, actions.WritesValues)
	case name == "app":
		role, _ := actions.RoleNamed(name)
		founded := directory.Grant{Actions: role.Actions, AllFields: true, AllIssuers: true, Form: directory.FormPlain, Domains: []cloakroom.Domain{cloakroom.DefaultDomain}}
		return !g.Widens(&founded) && len(g.EraseBudgets) == 0 && len(g.ChangeBudgets) == 0 // these budgets show that it was limited once
	}
	return false
}

// maxUnsafeNames keeps the warning of unsafeTokens short.
const maxUnsafeNames = 20

// unsafeTokens names the working principals that have a warning from unsafeWarnings. Only the directory's leader reports them.
func (m *Monitor) unsafeTokens() (list []cluster.Warning) {
	if m.cfg.Stage.Get() != stage.Ready || !m.cfg.Cluster.Budgets().Leads() {
		return nil
	}
	view, now := m.cfg.Cluster.Directory(), m.cfg.Now().Unix()
	model := safeModel(view, now)
	var names, gateways []string
	for _, p := range view.Principals {
		switch {
		case principalState(p, now) != "live" || unsafeWarnings(view, p, model) == nil:
		case ofGateway.MatchString(p.Name) && slices.Equal(p.Grant.Purposes, []string{"sign-in"}):
			gateways = append(gateways, p.Name)
		default:
			names = append(names, p.Name)
		}
	}
	if len(names) > 0 {
		list = append(list, cluster.Warning{Kind: healthcode.UnsafeTokens.String(),
			Text:   "these tokens can erase people for good, or change them without a budget: " + someOf(names),
			Action: "limit each with the command that `cloakroom principals list` prints for it, or revoke it"})
	}
	if len(gateways) > 0 {
		list = append(list, cluster.Warning{Kind: healthcode.UnsafeTokens.String(),
			Text:   sysapi.GatewayTokens + ", so these tokens have no budget for changes or erasures: " + someOf(gateways),
			Action: "guard the gateway's folder as you would guard app.token"})
	}
	return list
}

// ofGateway matches the names of the principals with which a gateway writes.
var ofGateway = regexp.MustCompile(`-(sign-in|session|edit|erase)\b`)

func someOf(names []string) string {
	if more := len(names) - maxUnsafeNames; more > 0 {
		names = append(names[:maxUnsafeNames], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
