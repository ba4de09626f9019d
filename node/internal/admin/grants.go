package admin

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
)

// grantFrom converts a requested grant from names to the numbers in view, and reports all faults. A fault
// quotes the caller's text only if it is one of a few fixed words or a well-formed name.
func grantFrom(view *directory.View, now time.Time, want *sysapi.Grant) (directory.Grant, error) {
	expandShortForms(view, want)
	g := directory.Grant{AllFields: want.AllFields, AllDomains: want.AllDomains, AllIssuers: want.AllIssuers,
		Form: directory.Form(want.Form), Purposes: want.Purposes, Issuers: want.Issuers}
	if g.Form == "" {
		g.Form = directory.FormPlain
	}
	var faults []string
	for _, name := range want.Actions {
		g.Actions = append(g.Actions, actions.Action(name))
	}
	for _, name := range want.Fields {
		if f := view.Schema.Field([]byte(name)); f != nil {
			g.Fields = append(g.Fields, f.Number)
		} else {
			faults = append(faults, "the schema has no field "+quoted(name))
		}
	}
	domains := want.Domains
	if len(domains) == 0 && !want.AllDomains {
		domains = []string{view.Domains[cloakroom.DefaultDomain].Name}
	}
	for _, name := range domains {
		if number, known := view.Domain([]byte(name)); known {
			g.Domains = append(g.Domains, number)
		} else {
			faults = append(faults, "there is no domain "+quoted(name))
		}
	}
	faults = append(faults, grantFaults(view, want)...)
	faults = append(faults, contradictions(view, want)...)
	if mixes := g.Parted(); mixes != "" {
		faults = append(faults, mixes)
	}
	budgets, err := budgetsFrom(view, &g, want.Budgets)
	g.Budgets = budgets
	if err != nil {
		faults = append(faults, err.Error())
	}
	if g.ActorBudgets, err = directory.ParseBudgets(want.ActorBudgets); err != nil {
		faults = append(faults, "for each actor: "+err.Error())
	}
	g.RequireActor = want.RequireActor || len(g.ActorBudgets) > 0
	faults = append(faults, setWriteLimits(&g, want)...)
	if want.Expires != "" {
		at, err := expiryFrom(now, want.Expires)
		g.Expires = at
		if err != nil {
			faults = append(faults, err.Error())
		}
	}
	if len(faults) > 0 {
		return g, cloakroom.Because(cloakroom.ErrSchema, strings.Join(faults, "; "))
	}
	return g, nil
}

// setWriteLimits gives g the requested budgets for erasures and changes, and the delay of erasures.
func setWriteLimits(g *directory.Grant, want *sysapi.Grant) (faults []string) {
	var err error
	if g.EraseBudgets, err = directory.ParseBudgets(want.EraseBudgets); err != nil {
		faults = append(faults, "for erasures: "+err.Error())
	}
	if g.ChangeBudgets, err = directory.ParseBudgets(want.ChangeBudgets); err != nil {
		faults = append(faults, "for changes: "+err.Error())
	}
	switch delay, err := dates.ParseDuration(want.EraseDelay); {
	case want.EraseDelay == "":
	case err != nil || delay < time.Second || delay > directory.MaxEraseDelay:
		faults = append(faults, "the delay of an erasure is 1s to 365d, such as 48h or 7d")
	case delay != directory.DefaultEraseDelay: // the default is never stored explicitly, so that equal grants have equal hashes
		g.EraseDelaySec = int64(delay / time.Second)
	}
	return faults
}

// grantFaults returns the faults of a grant that do not depend on the requester.
func grantFaults(view *directory.View, want *sysapi.Grant) (faults []string) {
	for _, name := range want.Actions {
		if a := actions.Action(name); !actions.Known(a) {
			faults = append(faults, "there is no action "+quoted(name)+": want one of "+actionList())
		} else if level := actions.Level(a); level > view.Settings.Level {
			faults = append(faults, fmt.Sprintf("the action %s needs level %d: update every node, then run 'cloakroom settings set level %[2]d'", a, level))
		}
	}
	if len(want.Actions) == 0 {
		faults = append(faults, "no action is named: want some of "+actionList())
	}
	if actions.Any(want.Actions, actions.ReadsValues|actions.WritesValues) && len(want.Fields) == 0 && !want.AllFields {
		faults = append(faults, "no field is named: name those that may be read or written, or all_fields")
	}
	declared := make(map[string]bool)
	for i := range view.Schema.Fields {
		for _, purpose := range view.Schema.Fields[i].Purposes {
			declared[purpose] = declared[purpose] || !view.Schema.Fields[i].Retired
		}
	}
	for _, purpose := range want.Purposes {
		if !declared[purpose] {
			faults = append(faults, "no field is for the purpose "+quoted(purpose))
		}
	}
	return faults
}

func actionList() string {
	names := make([]string, len(actions.All()))
	for i, a := range actions.All() {
		names[i] = string(a)
	}
	return strings.Join(names, ", ")
}

// quoted returns name in quotes for an error message. It does not repeat a malformed name, which might
// be personal data.
func quoted(name string) string {
	if !cloakroom.ValidName(name) {
		return "of that name"
	}
	return "'" + name + "'"
}

// expiryFrom parses a grant's expiry, either a timestamp or a duration from now, into unix seconds.
func expiryFrom(now time.Time, text string) (int64, error) {
	if life, err := dates.ParseDuration(text); err == nil && life > 0 {
		return now.Add(life).Unix(), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil || at.Unix() <= now.Unix() {
		return 0, errors.New("expires is a moment to come such as 2030-01-31T00:00:00Z, or a time from now such as 720h or 90d")
	}
	const lastSecond = 253402300799 // of the year 9999 in UTC, beyond which RFC 3339 has no text
	return min(at.Unix(), lastSecond), nil
}

// namedGrant converts a grant from numbers to names. It marks retired fields, because another field may
// have taken the name.
func namedGrant(view *directory.View, name string, g *directory.Grant) sysapi.Grant {
	out := sysapi.Grant{Name: name, AllFields: g.AllFields, AllDomains: g.AllDomains, AllIssuers: g.AllIssuers,
		Form: string(g.Form), Purposes: g.Purposes, AnyPurpose: forAnyPurpose(g), Issuers: g.Issuers}
	for _, a := range g.Actions {
		out.Actions = append(out.Actions, string(a))
	}
	for _, number := range g.Fields {
		f := view.Schema.Number(number)
		switch {
		case f == nil:
		case f.Retired:
			out.Fields = append(out.Fields, fmt.Sprintf("%s (retired, %d)", f.Name, number))
		default:
			out.Fields = append(out.Fields, f.Name)
		}
	}
	for _, number := range g.Domains {
		out.Domains = append(out.Domains, view.Domains[number].Name)
	}
	out.Budgets, out.RequireActor = namedBudgets(g), g.RequireActor
	out.ActorBudgets, out.EraseBudgets, out.ChangeBudgets = budgetTexts(g.ActorBudgets), budgetTexts(g.EraseBudgets), budgetTexts(g.ChangeBudgets)
	if g.EraseDelaySec > 0 || hasOne(g.Actions, actions.ScheduleErase) {
		out.EraseDelay = dates.FormatDuration(g.EraseDelay())
	}
	if g.Expires != 0 {
		out.Expires = formatUnix(g.Expires)
	}
	return out
}

// formatUnix formats unix seconds as RFC 3339.
func formatUnix(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }
