package admin

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
)

// grantWarnings lists the parts of p's grant that cannot work under the current schema and settings.
// Each warning includes its remedy.
func grantWarnings(view *directory.View, p *directory.Principal) (list []string) {
	g, update := &p.Grant, "`cloakroom principals update "+p.Name
	has := func(a ...actions.Action) bool { return hasOne(g.Actions, a...) }
	warn := func(applies bool, format string, args ...any) {
		if applies {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	f := fieldsOf(view, g)
	warn(view.Settings.Strict && g.Erases() && len(f.lacking) > 0,
		"it cannot erase a person, because it lacks %s: run %s --all-fields`, or erase with another principal that has --role eraser", strings.Join(f.lacking, ", "), update)
	warn(has(actions.Search) && g.Form != directory.FormPlain, "it cannot search, because it sees only masked values: run %s --form plain`", update)
	warn(has(actions.Update) && has(actions.Read, actions.Resolve) && g.Form == directory.FormMasked,
		"it sees only masked values, so a form that it fills in can store a mask: for such a form, run %s --form plain`", update)
	warn(has(actions.Search) && f.granted > 0 && !f.searched, "it cannot search, because none of its fields has search: give one `search: exact` or `search: partial` in the schema")
	warn(g.ReadsValues() && !g.AllFields && len(f.offPurpose) > 0 && !actions.Any(g.Actions, actions.WritesValues),
		"it cannot read %s, which the schema declares for none of its purposes: add a purpose in the schema, or run %s --add --purpose PURPOSE`", strings.Join(f.offPurpose, ", "), update)
	warn(len(g.Fields) > 0 && f.granted == 0, "all its fields are retired: run %s --field FIELD`", update)
	warn((g.AllIssuers || len(g.Issuers) > 0) && !has(actions.Deposit, actions.Update, actions.Read, actions.Erase, actions.ScheduleErase, actions.Rights),
		"it has issuers, but no action that takes one: run %s --add --action deposit`", update)
	delayed := g.EraseDelaySec > 0 || has(actions.ScheduleErase)
	warn(delayed && has(actions.Erase) && !has(actions.Rights), // staff who answer customers choose between the two
		"it can skip its delay, because it has the action erase: give it schedule-erase in its place")
	warn(has(actions.SchemaWrite) && !has(actions.SchemaRead), "it cannot sync a schema, because it cannot read one: run %s --add --action schema-read`", update)
	warn(view.Settings.Strict && view.MadeAlone(p) && g.Alters(), "it only adds people, because one person made it: run `cloakroom principals confirm %s`", p.Name)
	return append(list, bindingWarnings(view, p.Workload)...)
}

// grantFields describes how one grant relates to the fields that are not retired.
type grantFields struct {
	granted    int
	searched   bool     // a granted field is searchable
	lacking    []string // fields that the grant does not cover
	offPurpose []string // granted fields that the schema allows for none of the grant's purposes
}

func fieldsOf(view *directory.View, g *directory.Grant) (fields grantFields) {
	for i := range view.Schema.Fields {
		switch f := &view.Schema.Fields[i]; {
		case f.Retired:
		case !g.AllFields && !slices.Contains(g.Fields, f.Number):
			fields.lacking = append(fields.lacking, f.Name)
		default:
			fields.granted, fields.searched = fields.granted+1, fields.searched || f.Search != ""
			if len(g.Purposes) > 0 && !hasOne(f.Purposes, g.Purposes...) {
				fields.offPurpose = append(fields.offPurpose, f.Name)
			}
		}
	}
	return fields
}
