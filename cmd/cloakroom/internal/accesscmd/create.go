package accesscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
)

func createCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var grant client.Grant
	var out, like string
	c := &cobra.Command{
		Use:   "create NAME (--like PRINCIPAL | --role ROLE | --action ACTION)",
		Short: "Create a principal, or request one that needs approval",
		Long: `Create requests a principal with the given grant. A grant that gives access to values,
keys or further rights needs a second person's approval, and neither of you may know the
token. The future holder therefore generates the token first and tells you its hash:

  cloakroom principals token renderer.token
  cloakroom principals create renderer --role renderer --field display_name --purpose display --token-hash sha256:…

Create prints the command that the approver must run. Other grants take effect
immediately, as do all grants in a single-person cluster. For those you can leave
out --token-hash. The token then goes to standard output, or with --out into a file
that only you can read. It is never shown again. With --workload there is no such token.

A grant that erases people may erase 100 per hour and 500 per day. One that writes may
change 1,000 stored people per hour and 5,000 per day, and add any number. Name other
limits, or none, with --erase-budget and --change-budget.

--like copies the grant of another principal, with its budgets, its delay of erasures and
its expiry. Use it for scripts, so that they have the application's limits. Other flags
replace their part of the copy, as they do for update:

  cloakroom principals create cleanup --like app --expires 7d --out cleanup.token

With access.strict, a grant also needs a second person if it has the action update or
erase, or the action deposit with an issuer. A principal that one person created can
deposit new people, but cannot replace stored ones.

` + rolesHelp() + actionsHelp(),
		Args: cli.ValidArgs(wantPrincipal, cloakroom.ValidName),
	}
	flags, wrap, applyRoles := c.Flags(), wrapFlags(c), grantFlags(c, &grant)
	flags.StringVar(&like, "like", "", "copy the grant, the budgets and the delay of this `principal`")
	flags.StringVar(&grant.TokenHash, "token-hash", "", "hash of the token, which its holder gets from principals token")
	flags.StringVar(&out, "out", "", "new file for the token, or with --wrap for the single-use code")
	flags.BoolVar(&grant.IfNotExists, "if-not-exists", false, "succeed if an active principal already has this name and grant, and the token in --out or --token-hash")
	checkWorkload := workloadFlag(c, &grant.Workload)
	c.RunE = func(c *cobra.Command, args []string) error {
		grant.Name = args[0]
		switch err := cmp.Or(applyRoles(like == ""), checkWorkload()); {
		case err != nil:
			return err
		case flags.Changed("like") && !cloakroom.ValidName(like):
			return cli.Usagef("--like: " + wantPrincipal)
		case like == "" && len(grant.Actions) == 0:
			return cli.Usagef("name what it may do: --action resolve, --role renderer or --like app, for instance")
		case like == "" && len(grant.Fields) == 0 && !grant.AllFields && actions.Any(grant.Actions, actions.ReadsValues|actions.WritesValues):
			return cli.Usagef("name what it may read or write: --field display_name, for instance, or --all-fields")
		case grant.TokenHash != "" && !isHash(grant.TokenHash):
			return cli.Usagef("--token-hash: want sha256: and 64 hex digits, as `principals token FILE` prints it")
		case grant.TokenHash != "" && out != "":
			return cli.Usagef("--out and --token-hash: there is no token to write, because its holder generated it")
		case grant.IfNotExists && grant.TokenHash == "" && grant.Workload == "" && (out == "" || cli.IsPipe(out)):
			return cli.Usagef("--if-not-exists needs --out FILE or --token-hash, because a token is never shown again")
		}
		if like == "" || grant.Expires != "never" {
			if err := readExpiry(env, &grant.Expires); err != nil {
				return err
			}
		}
		if err := wrap.prepare(env, c, out, &grant.TokenHash, &grant.Wrap); err != nil {
			return err
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if like != "" {
				if err := copyGrant(c.Context(), env, server, like, &grant, flags.Changed); err != nil {
					return err
				}
			}
			if roles, _ := flags.GetStringSlice("role"); grant.IfNotExists && slices.Contains(roles, "app") {
				if err := keepStoredErase(c.Context(), server, &grant); err != nil {
					return err
				}
			}
			return createPrincipal(c.Context(), env, server, grant, out, flags.Changed)
		})
	}
	return env.JSONFlag(c)
}

// keepStoredErase lets a repeated request for the role app match a principal that was stored while that role had
// erase in place of schedule-erase. It cannot create such a principal, because names are never reused.
func keepStoredErase(ctx context.Context, server *client.Client, g *client.Grant) error {
	list, err := server.Principals(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(list, func(p client.Principal) bool { return p.Name == g.Name })
	if at < 0 || !slices.Contains(list[at].Actions, "erase") {
		return nil
	}
	if !slices.Contains(list[at].Actions, "schedule-erase") {
		g.Actions = slices.DeleteFunc(g.Actions, func(action string) bool { return action == "schedule-erase" })
	}
	g.Actions = append(g.Actions, "erase")
	return nil
}

// readExpiry rewrites the text of --expires as a duration or timestamp that the server accepts.
// A date means the start of that day.
func readExpiry(env *cli.Env, text *string) error {
	if _, err := time.ParseDuration(*text); err == nil || *text == "" {
		return nil
	}
	if life, err := dates.ParseDuration(*text); err == nil { // a timestamp would differ when an approved command is repeated
		*text = life.String()
		return nil
	}
	end, err := env.TimeFlag("expires", *text, 1)
	*text = end.Format(time.RFC3339)
	return err
}

// createPrincipal asks for a principal. out is the file for its token or code, if any.
func createPrincipal(ctx context.Context, env *cli.Env, server *client.Client, grant client.Grant, out string, given func(flag string) bool) (err error) {
	if grant.IfNotExists && grant.TokenHash == "" && grant.Workload == "" {
		if grant.TokenHash, err = savedTokenHash(ctx, env, server, grant.Name, out); err != nil {
			return err
		}
	}
	var file *wholefile.File
	if out != "" && out != "-" && grant.TokenHash == "" {
		if file, err = env.CreateOut(out); err != nil {
			return fmt.Errorf("%s was not created: %w", grant.Name, err)
		}
		defer file.Discard()
	}
	cli.SurviveBrokenPipes()
	asked, err := server.CreatePrincipal(ctx, grant)
	var p *client.Problem
	if errors.As(err, &p) && (p.Status == http.StatusBadRequest || p.Status == http.StatusUnprocessableEntity) {
		return cli.UsageError(err) // only the server can validate actions, fields and purposes
	}
	if err != nil {
		return err
	}
	noteLimits(env, &grant)
	defer func() { noteChosen(env, warnOfGrant(ctx, env, server, grant.Name), given) }()
	switch {
	case grant.Wrap != "":
		return printWrapResult(env, asked, out)
	case len(asked.Token) > 0:
		return outputPrincipalToken(env, asked.Name, asked.Token, file, out)
	case out != "" && env.JSON: // the same output as when the file was written
		return cli.PrintJSON(env.Out, map[string]string{"name": asked.Name, "file": out})
	}
	return printRequestResult(env, asked)
}

// savedTokenHash returns the hash of the token that an earlier run wrote to path. It returns "" if the file or the
// principal is missing, so that a stray file never becomes the token of a new principal.
func savedTokenHash(ctx context.Context, env *cli.Env, server *client.Client, name, path string) (string, error) {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	list, err := server.Principals(ctx)
	if err != nil || !slices.ContainsFunc(list, func(p client.Principal) bool { return p.Name == name }) {
		return "", err
	}
	token, err := env.ReadToken(path)
	if err != nil {
		return "", err
	}
	return token.Hash(), nil
}

// noteLimits prints a note if a new grant may be wider or narrower than the user expects.
func noteLimits(env *cli.Env, g *client.Grant) {
	erases := slices.Contains(g.Actions, "erase") || slices.Contains(g.Actions, "schedule-erase")
	if len(g.Purposes) == 0 && !g.AnyPurpose && actions.Any(g.Actions, actions.NeedsPurpose) {
		fmt.Fprintf(env.Err, "Note: %s may act for any purpose. Name a grant's purposes with --purpose, or say --purpose any.\n", g.Name)
	}
	if erases && len(g.Fields) > 0 {
		fmt.Fprintf(env.Err, "Note: with access.strict, %s can erase a person only while its grant has every field.\n", g.Name)
	}
	for _, action := range actions.With(actions.NeedsPlain) {
		if g.Form == "masked" && slices.Contains(g.Actions, string(action)) {
			fmt.Fprintf(env.Err, "Note: every %s by %s will be denied, because that action needs --form plain.\n", action, g.Name)
		}
	}
}

// noteChosen names the limits of a new grant that come from a default or from --like.
func noteChosen(env *cli.Env, g client.Grant, given func(flag string) bool) {
	if slices.Contains(g.Actions, "erase") {
		g.EraseDelay = "" // it protects nobody from this grant
	}
	grants.Limits(&g, func(flag, text string) {
		if !given(flag) {
			fmt.Fprintf(env.Err, "Note: %s gets the %s %s. --%s sets another.\n", g.Name, strings.ReplaceAll(flag, "-", " "), cli.Printable(text), flag)
		}
	})
}

// outputPrincipalToken prints a bearer token, or writes it to file, whose name is out. It clears token.
func outputPrincipalToken(env *cli.Env, name string, token []byte, file *wholefile.File, out string) (err error) {
	defer clear(token)
	switch {
	case file != nil:
		err = file.CommitWith(token, []byte("\n"))
	case env.JSON:
		err = cli.PrintJSON(env.Out, map[string]string{"name": name, "token": string(token)})
	default:
		_, err = fmt.Fprintln(env.Out, string(token))
	}
	if err != nil {
		return fmt.Errorf("%s is created, but its token is lost: %w (run `principals revoke %[1]s`, and ask for another name)", name, err)
	}
	if file == nil || file.IsStream() {
		return nil
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]string{"name": name, "file": out})
	}
	_, err = fmt.Fprintf(env.Out, "%s: the token of %s\n", out, cli.Printable(name))
	return err
}
