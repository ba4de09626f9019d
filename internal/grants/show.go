package grants

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"cloakroom/internal/sysapi"
)

// Changes returns a line for each setting in which g differs from old.
func Changes(old, g sysapi.Grant) []string {
	changes := []string{}
	before := describe(&old)
	for i, after := range describe(&g) {
		if after.text != before[i].text {
			changes = append(changes, fmt.Sprintf("%s: %s (was %s)", after.label, after.text, before[i].text))
		}
	}
	return changes
}

// description is one setting of a grant in words.
type description struct{ label, text string }

// describe returns all settings of g. Both the order and the words are in the hashes of approvals.
func describe(g *sysapi.Grant) []description {
	listOrNone := func(list []string) string { return cmp.Or(strings.Join(list, ", "), "none") }
	listOrAll := func(list []string, all bool) string { return names{list, all}.join(", ", "all") }
	return []description{
		{"actions", listOrNone(g.Actions)},
		{"fields", cmp.Or(listOrAll(g.Fields, g.AllFields), "none")},
		{"form", cmp.Or(g.Form, "none")},
		{"domains", cmp.Or(listOrAll(g.Domains, g.AllDomains), "none")},
		{"purposes", cmp.Or(listOrAll(g.Purposes, g.AnyPurpose), "all")},
		{"issuers", cmp.Or(listOrAll(g.Issuers, g.AllIssuers), "none")},
		{"expires", cmp.Or(g.Expires, "never")},
		{"budgets", listOrNone(g.Budgets)},
		{"requires an actor", strconv.FormatBool(g.RequireActor)},
		{"budgets for each actor", listOrNone(g.ActorBudgets)},
		{"erase budgets", listOrNone(g.EraseBudgets)},
		{"change budgets", listOrNone(g.ChangeBudgets)},
		{"erase delay", cmp.Or(g.EraseDelay, "none")},
	}
}

// join returns the listed names as one text, or wordForAll if n covers all names.
func (n names) join(separator, wordForAll string) string {
	if n.all {
		return wordForAll
	}
	text := strings.Join(n.list, separator)
	if text == wordForAll { // such as a field that is called "all"
		return `only "` + text + `"`
	}
	return text
}

// Cells returns g as table cells. The last has its budgets, its rules for actors and its delay of erasures.
func Cells(g sysapi.Grant) []string {
	return []string{
		strings.Join(g.Actions, ","),
		names{g.Fields, g.AllFields}.join(",", "all"),
		g.Form,
		names{g.Domains, g.AllDomains}.join(",", "all"),
		names{g.Purposes, g.AnyPurpose}.join(",", "any"),
		names{g.Issuers, g.AllIssuers}.join(",", "all"),
		g.Expires,
		limitsCell(&g),
	}
}

func limitsCell(g *sysapi.Grant) string {
	cell := strings.Join(g.Budgets, ",")
	if len(g.ActorBudgets) > 0 { // these budgets imply that an actor is required
		cell += " (each actor " + strings.Join(g.ActorBudgets, ",") + ")"
	} else if g.RequireActor {
		cell += " (actor required)"
	}
	if len(g.ChangeBudgets) > 0 {
		cell += " change " + strings.Join(g.ChangeBudgets, ",")
	}
	if len(g.EraseBudgets) > 0 {
		cell += " erase " + strings.Join(g.EraseBudgets, ",")
	}
	if g.EraseDelay != "" {
		cell += " (erase delay " + g.EraseDelay + ")"
	}
	return strings.TrimSpace(cell)
}

// Limits calls each for every kind of budget that g has, and for its delay.
func Limits(g *sysapi.Grant, each func(flag, text string)) {
	limits := []struct{ flag, text string }{
		{"budget", strings.Join(g.Budgets, " and ")},
		{"actor-budget", strings.Join(g.ActorBudgets, " and ")},
		{"change-budget", strings.Join(g.ChangeBudgets, " and ")},
		{"erase-budget", strings.Join(g.EraseBudgets, " and ")},
		{"erase-delay", g.EraseDelay},
	}
	for _, limit := range limits {
		if limit.text != "" && limit.text != "none" {
			each(limit.flag, limit.text)
		}
	}
}
