package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/duration"
	"cloakroom/internal/sysapi"
	"cloakroom/node/approval"
)

// UpdateGrant changes the grant of a principal, and waits until the change applies on every node.
func (s *Service) UpdateGrant(ctx context.Context, caller, name string, change sysapi.GrantChange) (update sysapi.GrantUpdate, err error) {
	view := s.cluster.Directory()
	p := view.PrincipalNamed(name)
	switch {
	case view.Settings.Level < 2:
		return update, cloakroom.Because(cloakroom.ErrState, "changing a grant needs level 2: update every node, then run 'cloakroom settings set level 2'")
	case p == nil:
		return update, cloakroom.ErrNoPrincipal
	}
	cmd := &directory.UpdateGrant{Name: name, Was: p.Grant.Hash(), By: caller}
	if cmd.Grant, err = s.changedGrant(view, p, &change); err != nil {
		return update, err
	}
	if life, err := duration.Parse(change.Expires); err == nil {
		cmd.LifeSec = int64(life.Seconds())
	}
	if err := refusalOf(view.CheckUpdate(cmd)); err != nil {
		return update, err
	}
	update.Changes = grantChanges(namedGrant(view, name, &p.Grant), namedGrant(view, name, &cmd.Grant))
	if view.UpdateNeedsSecond(p, &cmd.Grant) {
		what := "Widen the grant of " + name + ", which keeps its token.\n" + strings.Join(update.Changes, "\n")
		if view.MadeAlone(p) {
			what += "\nOne person made this principal, and may know its token."
		}
		action := actionOn(view, &directory.Principal{Name: name, Grant: cmd.Grant}, directory.KindGrant, caller, what)
		action.Content = cmd.Content(p)
		if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
			return update, err
		}
	}
	return update, s.proposeAndWait(ctx, &directory.Command{UpdateGrant: cmd})
}

// changedGrant applies a change to the grant of p.
func (s *Service) changedGrant(view *directory.View, p *directory.Principal, c *sysapi.GrantChange) (directory.Grant, error) {
	old, live := &p.Grant, p.Grant
	live.Fields = slices.DeleteFunc(slices.Clone(old.Fields), func(n cloakroom.FieldNumber) bool { return view.Schema.Number(n).Retired })
	want := namedGrant(view, p.Name, &live)
	want.Actions, _ = changedSet(want.Actions, false, c.Actions, false, c.Add)
	want.Fields, want.AllFields = changedSet(want.Fields, want.AllFields, c.Fields, c.AllFields, c.Add)
	want.Domains, want.AllDomains = changedSet(want.Domains, want.AllDomains, c.Domains, c.AllDomains, c.Add)
	want.Issuers, want.AllIssuers = changedSet(want.Issuers, want.AllIssuers, c.Issuers, c.AllIssuers, c.Add)
	if slices.Equal(want.Issuers, []string{"none"}) {
		want.Issuers = nil
	}
	want.Purposes, want.AnyPurpose = changedSet(want.Purposes, want.AnyPurpose, c.Purposes, false, c.Add)
	want.Form, want.Expires, want.Budgets = cmp.Or(c.Form, want.Form), c.Expires, c.Budgets
	if c.Expires == "never" {
		want.Expires = ""
	}
	if c.RequireActor != nil {
		want.RequireActor = *c.RequireActor
	}
	if len(c.ActorBudgets) > 0 {
		want.ActorBudgets = c.ActorBudgets
	}
	g, err := s.grantFrom(view, &want)
	if err == nil && c.RequireActor != nil && g.RequireActor != *c.RequireActor {
		err = cloakroom.Because(cloakroom.ErrSchema, "a budget for each actor requires the actor: set that budget to none too")
	}
	// The conversion to names and back loses these parts of the old grant.
	if c.Expires == "" {
		g.Expires = old.Expires
	}
	if len(c.Budgets) == 0 && (len(old.Budgets) > 0 || old.ReadsValues()) {
		g.Budgets = old.Budgets
	}
	if !g.AllFields && (len(c.Fields) == 0 || c.Add) {
		g.Fields = append(g.Fields, old.Fields...)
	}
	return g.Normal(), err
}

// changedSet returns a set after a change. all means every member.
func changedSet(old []string, oldAll bool, list []string, all, add bool) ([]string, bool) {
	switch {
	case all, len(list) > 0 && !add:
		return list, all
	case oldAll:
		return nil, true
	}
	return slices.Concat(old, list), false
}

// grantChanges describes the differences between two grants, one line for each part that differs.
func grantChanges(old, g sysapi.Grant) []string {
	changes, was := []string{}, grantParts(&old)
	for i, part := range grantParts(&g) {
		if part != was[i] {
			changes = append(changes, fmt.Sprintf("%s: %s (was %s)", part[0], part[1], was[i][1]))
		}
	}
	return changes
}

func grantParts(g *sysapi.Grant) [][2]string {
	words := func(list []string, all bool) string {
		if all {
			return "all"
		}
		return cmp.Or(strings.Join(list, ", "), "none")
	}
	return [][2]string{{"actions", words(g.Actions, false)}, {"fields", words(g.Fields, g.AllFields)}, {"form", g.Form},
		{"domains", words(g.Domains, g.AllDomains)}, {"purposes", words(g.Purposes, len(g.Purposes) == 0)}, {"issuers", words(g.Issuers, g.AllIssuers)},
		{"expires", cmp.Or(g.Expires, "never")}, {"budgets", words(g.Budgets, false)},
		{"requires an actor", strconv.FormatBool(g.RequireActor)}, {"budgets for each actor", words(g.ActorBudgets, false)}}
}
