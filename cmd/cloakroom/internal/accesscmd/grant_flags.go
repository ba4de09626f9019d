package accesscmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
)

// grantFlags adds the flags that describe a grant. applyRoles adds the actions of each --role to the
// grant. With defaults set, it also adds the role's other settings where the grant names none.
func grantFlags(c *cobra.Command, grant *client.Grant) (applyRoles func(defaults bool) error) {
	flags := c.Flags()
	names := flags.StringSlice("role", nil, "a set of actions: "+roleNames()+"; can be repeated")
	flags.StringSliceVar(&grant.Actions, "action", nil, "what it may do; can be given several times")
	flags.StringSliceVar(&grant.Fields, "field", nil, "a field that it may read or write; can be repeated")
	flags.BoolVar(&grant.AllFields, "all-fields", false, "all fields, also those declared later")
	flags.StringVar(&grant.Form, "form", "plain", "how it may see values: plain (in full) or masked")
	flags.StringSliceVar(&grant.Domains, "domain", nil, "a domain whose subjects it may access (default \"default\"); can be repeated")
	flags.BoolVar(&grant.AllDomains, "all-domains", false, "all domains, also later ones")
	flags.StringSliceVar(&grant.Purposes, "purpose", nil, "an allowed purpose, which its requests must then name, or \"any\"; can be repeated")
	flags.StringSliceVar(&grant.Issuers, "issuer", nil, "an identity provider whose subjects it may deposit; can be repeated")
	flags.BoolVar(&grant.AllIssuers, "all-issuers", false, "all issuers")
	flags.StringVar(&grant.Expires, "expires", "", "when the grant expires: the start of a day such as 2030-01-31, a timestamp such as 2030-01-31T12:00:00Z, or a duration from now such as 30d (default never)")
	flags.StringArrayVar(&grant.Budgets, "budget", nil, "how many distinct people it may read in a window, such as 100/1m, or none; can be repeated; with access.strict, 20000/1h if not given")
	flags.BoolVar(&grant.RequireActor, "require-actor", false, "refuse its calls about people unless they say on whose behalf they are made")
	flags.StringArrayVar(&grant.ActorBudgets, "actor-budget", nil, "like --budget, for each actor; implies --require-actor")
	writeBudgetFlags(c, &grant.EraseBudgets, &grant.ChangeBudgets)
	flags.StringVar(&grant.EraseDelay, "erase-delay", "", "how long an erasure by the action schedule-erase can be cancelled (default 7d)")
	return func(defaults bool) error {
		for _, name := range *names {
			role, known := actions.RoleNamed(name)
			if !known {
				return cli.Usagef("--role: want %s", roleNames())
			}
			for _, action := range role.Actions {
				grant.Actions = append(grant.Actions, string(action))
			}
			if defaults {
				grants.AddRoleDefaults(grant, &role)
			}
		}
		return nil
	}
}

func writeBudgetFlags(c *cobra.Command, erase, change *[]string) {
	c.Flags().StringArrayVar(erase, "erase-budget", nil, "how many distinct people it may erase in a window, such as 100/1h, or none; can be repeated")
	c.Flags().StringArrayVar(change, "change-budget", nil, "how many distinct stored people it may change in a window, such as 1000/1h, or none; can be repeated")
}

func roleNames() string {
	var names []string
	for _, role := range actions.Roles() {
		names = append(names, role.Name)
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}

// rolesHelp lists the roles for the help text.
func rolesHelp() string {
	var text strings.Builder
	text.WriteString("Roles:\n")
	for _, role := range actions.Roles() {
		has := strings.Trim(fmt.Sprint(role.Actions), "[]")
		switch {
		case role.AllDomains:
			has += "\n            all fields, issuers and domains, unless you name some"
			has += fmt.Sprintf("\n            reads %s and erases %s, unless you name other budgets", role.Budgets[0], role.EraseBudgets[0])
		case role.AllIssuers:
			has += "\n            all fields and issuers, unless you name some"
		case role.AllFields:
			has += ", with all fields"
		}
		fmt.Fprintf(&text, "  %-10s%s\n            %s\n", role.Name, role.Help, has)
	}
	return text.String() + "\n"
}

// actionsHelp lists the actions for the help text.
func actionsHelp() string {
	var text strings.Builder
	text.WriteString("Actions (* needs a second person):\n")
	for _, action := range actions.All() {
		name, help := string(action), actions.Help(action)
		if actions.Has(action, actions.NeedsSecond) {
			name += " *"
		}
		if actions.Has(action, actions.Duty) {
			help = "duty: " + help
		}
		if actions.Has(action, actions.ReadsValues) {
			help = "reads values: " + help
		}
		fmt.Fprintf(&text, "  %-16s%s\n", name, help)
	}
	return text.String() + "A principal has at most one duty, and none if it reads values."
}
