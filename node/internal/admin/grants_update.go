package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/grants"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
)

// UpdateGrant changes the grant of a principal, and waits until the change applies on every node.
func (s *Service) UpdateGrant(ctx context.Context, caller, name string, change sysapi.GrantChange) (update sysapi.GrantUpdate, err error) {
	view := s.cluster.Directory()
	p := view.PrincipalNamed(name)
	if p == nil {
		return update, cloakroom.ErrNoPrincipal
	}
	cmd := &directory.UpdateGrant{Name: name, Was: p.Grant.Hash(), By: caller}
	if cmd.Grant, err = changedGrant(view, s.cluster.Now(), p, &change); err != nil {
		return update, err
	}
	if life, err := dates.ParseDuration(change.Expires); err == nil {
		cmd.LifeSec = int64(life.Seconds())
	}
	if err := refusalOf(view.CheckUpdate(cmd)); err != nil {
		return update, err
	}
	if p.Wrap != (directory.Wrap{}) && hasOne(cmd.Grant.Actions, actions.SchemaWrite) && !hasOne(p.Grant.Actions, actions.SchemaWrite) && !view.Settings.SinglePerson {
		return update, cloakroom.Because(cloakroom.ErrSchema, "a principal with a single-use code cannot get schema-write, because its asker could approve their own schema: rotate it to a token first")
	}
	after := view.Updated(p, &cmd.Grant)
	update.Changes = grants.Changes(namedGrant(view, name, &p.Grant), namedGrant(view, name, &cmd.Grant))
	if view.Settings.Strict && view.MadeAlone(p) && !view.MadeAlone(after) {
		update.Changes = append(update.Changes, "confirmed: yes, so it can replace and change stored people as far as its grant allows, "+
			"also after this update is taken back (was limited to adding people)")
	}
	if delaysErasures(&p.Grant) && hasOne(cmd.Grant.Actions, actions.Erase) { // within a budget, no warning follows
		update.Changes = append(update.Changes, "erases: at once and for good, as will tokens that are created with `--like "+name+"` (was after a delay)")
	}
	if view.UpdateNeedsSecond(p, &cmd.Grant) {
		what := "Widen the grant of " + name + ", which keeps its token.\n" + strings.Join(update.Changes, "\n")
		for _, warning := range unsafeWarnings(view, after) {
			what += "\nWarning: " + warning
		}
		if cmd.LifeSec > 0 {
			what += "\nThe grant expires " + change.Expires + " after the command is repeated, which is later than shown here."
		}
		action := s.actionOn(view, p, &cmd.Grant, directory.KindGrant, caller, what)
		action.Content = cmd.Content(p)
		action.Target.Grant = &cmd.Grant
		if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
			return update, err
		}
	}
	return update, s.proposeAndWait(ctx, &directory.Command{UpdateGrant: cmd})
}

// changedGrant returns the grant of p after a change. It converts the grant to names, applies the change
// to those, and converts the result back with grantFrom, so that the rules for a new grant also check a
// changed one. Those rules refuse retired fields and a past expiry, so both are left out first and restored at the end.
func changedGrant(view *directory.View, now time.Time, p *directory.Principal, c *sysapi.GrantChange) (directory.Grant, error) {
	old, live := &p.Grant, p.Grant
	live.Fields = slices.DeleteFunc(slices.Clone(old.Fields), func(n cloakroom.FieldNumber) bool { return view.Schema.Number(n).Retired })
	want := namedGrant(view, p.Name, &live)
	want.Expires = ""
	_, oldFaults := grantFrom(view, now, new(want))
	addsAction := slices.ContainsFunc(c.Actions, func(a string) bool { // only actions that concern people count
		return !slices.Contains(want.Actions, a) && !slices.Contains([]string{"schema-read", "schema-write", "status", "metrics", "backup"}, a)
	})
	grants.Apply(&want, c)
	g, err := grantFrom(view, now, &want)
	if err != nil && oldFaults != nil && err.Error() == oldFaults.Error() && !addsAction {
		err = nil // the old grant has the same faults since a schema change, and they must not block narrowing it
	}
	if err == nil && c.RequireActor != nil && g.RequireActor != *c.RequireActor {
		err = cloakroom.Because(cloakroom.ErrSchema, "a budget for each actor requires the actor: set that budget to none too")
	}
	if c.Expires == "" {
		g.Expires = old.Expires
	}
	if len(c.Purposes) == 0 { // grantFrom would take a purpose "any" that the schema has dropped for all purposes
		g.Purposes = old.Purposes
	}
	// grantFrom may have filled in default domains and fields. Keep those only if the change adds an action.
	if !addsAction && len(c.Domains) == 0 && !c.AllDomains {
		g.Domains = old.Domains
	}
	if !addsAction && len(c.Fields) == 0 && !c.AllFields {
		g.AllFields = old.AllFields
	}
	if !g.AllFields && (len(c.Fields) == 0 || c.Add) {
		g.Fields = append(g.Fields, old.Fields...)
	}
	return g.Normal(), err
}
