package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/wholefile"
	"cloakroom/internal/actions"
)

func (a *app) principalsCreate() *cobra.Command {
	var grant client.Grant
	var out string
	c := &cobra.Command{
		Use:   "create NAME (--role ROLE | --action ACTION)",
		Short: "Create a principal, or request one that needs approval",
		Long: `Create requests a principal with the given grant. A grant that gives values, keys
or further rights needs a second person's approval, and neither of you may know
the token. The future holder therefore generates the token first and tells you its
hash:

  cloakroom principals token renderer.token
  cloakroom principals create renderer --role renderer --field display_name --purpose display --token-hash sha256:…

Create prints the command that the approver must run. Other grants take effect
immediately, as do all grants in a single-person cluster. For those you can leave
out --token-hash. The token then goes to standard output, or with --out into a file
that only you can read. It is never shown again.

With access.strict, update, erase and deposit with an issuer need a second person too.
A depositor that one person made adds new people, but replaces nobody.

` + rolesHelp() + actionsHelp(),
		Args: wantArgs(1, errPrincipalName.Error()),
	}
	flags, wrap, applyRoles := c.Flags(), wrapFlags(c), grantFlags(c, &grant)
	flags.StringVar(&grant.TokenHash, "token-hash", "", "hash of the token, which its holder gets from principals token")
	flags.StringVar(&out, "out", "", "file to write the token to, which must not exist yet, or the code of --wrap")
	c.RunE = func(c *cobra.Command, args []string) error {
		grant.Name = args[0]
		switch err := cmp.Or(checkPrincipalName(grant.Name), applyRoles(true)); {
		case err != nil:
			return err
		case len(grant.Actions) == 0:
			return usagef("name what it may do: --action resolve or --role renderer, for instance")
		case len(grant.Fields) == 0 && !grant.AllFields && actions.Any(grant.Actions, actions.ReadsValues|actions.WritesValues):
			return usagef("name what it may read or write: --field display_name, for instance, or --all-fields")
		case grant.TokenHash != "" && !isHash(grant.TokenHash):
			return usagef("--token-hash: want sha256: and 64 hex digits, as `principals token FILE` prints it")
		case grant.TokenHash != "" && out != "":
			return usagef("--out and --token-hash: there is no token to write, because its holder generated it")
		}
		if err := a.readExpiry(&grant.Expires); err != nil {
			return err
		}
		if err := wrap.prepare(c, out, &grant.TokenHash, &grant.Wrap); err != nil {
			return err
		}
		return a.withOperator(c.Context(), func(server *client.Client) error { return a.createPrincipal(c.Context(), server, grant, out) })
	}
	return a.jsonFlag(c)
}

// readExpiry rewrites the text of --expires as a duration or timestamp that the server accepts.
// A date means the start of that day.
func (a *app) readExpiry(text *string) error {
	if _, err := time.ParseDuration(*text); err == nil || *text == "" {
		return nil
	}
	end, err := a.timeFlag("expires", *text, 1)
	*text = end.Format(time.RFC3339)
	return err
}

// createPrincipal asks for a principal. out is the file for its token or code, if any.
func (a *app) createPrincipal(ctx context.Context, server *client.Client, grant client.Grant, out string) (err error) {
	var file *wholefile.File
	if out != "" && out != "-" && grant.Wrap == "" {
		if file, err = a.createOut(out); err != nil {
			return fmt.Errorf("%s was not created: %w", grant.Name, err)
		}
		defer file.Discard()
	}
	surviveBrokenPipes()
	asked, err := server.CreatePrincipal(ctx, grant)
	var p *client.Problem
	if errors.As(err, &p) && (p.Status == http.StatusBadRequest || p.Status == http.StatusUnprocessableEntity) {
		return usage(err) // only the server can validate actions, fields and purposes
	}
	if err != nil {
		return err
	}
	a.noteLimits(&grant)
	defer a.warnOfGrant(ctx, server, grant.Name)
	switch {
	case grant.Wrap != "":
		return a.printWrapResult(asked, out)
	case len(asked.Token) > 0:
		return a.outputPrincipalToken(asked.Name, asked.Token, file, out)
	}
	return a.printRequestResult(asked)
}

// noteLimits prints a note if a new grant may be wider or narrower than the user expects.
func (a *app) noteLimits(g *client.Grant) {
	erases := slices.Contains(g.Actions, "erase")
	if len(g.Purposes) == 0 && actions.Any(g.Actions, actions.NeedsPurpose) {
		fmt.Fprintf(a.err, "Note: %s may act for any purpose. Name a grant's purposes with --purpose, or say --purpose any.\n", g.Name)
	}
	if erases && len(g.Fields) > 0 {
		fmt.Fprintf(a.err, "Note: with access.strict, %s can erase a person only while its grant has every field.\n", g.Name)
	}
	for _, action := range actions.With(actions.NeedsPlain) {
		if g.Form == "masked" && slices.Contains(g.Actions, string(action)) {
			fmt.Fprintf(a.err, "Note: every %s by %s will be denied, because that action needs --form plain.\n", action, g.Name)
		}
	}
}

// outputPrincipalToken prints a bearer token, or writes it to file, whose name is out. It clears token.
func (a *app) outputPrincipalToken(name string, token []byte, file *wholefile.File, out string) (err error) {
	defer clear(token)
	switch {
	case file != nil:
		err = file.CommitWith(token, []byte("\n"))
	case a.json:
		err = printJSON(a.out, map[string]string{"name": name, "token": string(token)})
	default:
		_, err = fmt.Fprintln(a.out, string(token))
	}
	if err != nil {
		return fmt.Errorf("%s is created, but its token is lost: %w (run `principals revoke %[1]s`, and ask for another name)", name, err)
	}
	if file == nil || file.IsStream() {
		return nil
	}
	if a.json {
		return printJSON(a.out, map[string]string{"name": name, "file": out})
	}
	_, err = fmt.Fprintf(a.out, "%s: the token of %s\n", out, printable(name))
	return err
}
