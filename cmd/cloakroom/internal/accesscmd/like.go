package accesscmd

import (
	"context"
	"fmt"
	"slices"

	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
)

// copyGrant fills the parts of g that the command line left out with those of the principal called name.
// given reports whether a flag was set.
func copyGrant(ctx context.Context, env *cli.Env, server *client.Client, name string, g *client.Grant, given func(flag string) bool) error {
	list, err := server.Principals(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(list, func(p client.Principal) bool { return p.Name == name })
	if at < 0 {
		return cli.Usagef("--like: there is no principal %s; `cloakroom principals list` shows them", name)
	}
	model := &list[at]
	inheritsIssuers := len(g.Issuers) == 0 && !g.AllIssuers && (len(model.Issuers) > 0 || model.AllIssuers)
	grants.Inherit(g, model.Grant, given)
	if model.State == "expired" && !given("expires") {
		return cli.Usagef("--like: %s has expired, so give its copy a new end with --expires, or --expires never", name)
	}
	if model.State != "live" {
		fmt.Fprintf(env.Err, "Note: %s is %s, but its copy %s is not.\n", name, cli.Printable(model.State), g.Name)
	}
	if g.Expires != "" && !given("expires") {
		fmt.Fprintf(env.Err, "Note: %s ends at %s, as %s does. --expires changes that.\n", g.Name, cli.Printable(g.Expires), name)
	}
	if inheritsIssuers && !g.AllDomains && (model.AllDomains || !slices.Equal(g.Domains, model.Domains)) {
		fmt.Fprintf(env.Err, "Note: %s has the issuers of %s, so it can find people of other domains by their logins. --issuer none prevents that.\n", g.Name, name)
	}
	if slices.Contains(model.Actions, "schedule-erase") && !slices.Contains(g.Actions, "schedule-erase") && actions.Any(g.Actions, actions.WritesValues) {
		fmt.Fprintf(env.Err, "Note: without the action schedule-erase, a value that %s clears or lets expire may be lost for good.\n", g.Name)
	}
	return nil
}
