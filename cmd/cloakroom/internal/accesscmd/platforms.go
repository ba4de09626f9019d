package accesscmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/jwks"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

const wantPlatform = "want the name of a platform: 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first"

// platformsCommand returns the commands that say whose JWTs the cluster accepts.
func platformsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "platforms",
		Short: "Trust the platforms whose JWTs services send in place of a token",
		Long: `A platform, such as Kubernetes, gives each of its workloads a short-lived JWT. Once the
cluster trusts the platform, principals create and principals rotate can bind a
principal to one workload with --workload.`,
	}
	return connect.UseOperatorPort(cli.Group(c, platformsSetCommand(env, dialer), platformsListCommand(env, dialer), platformsRemoveCommand(env, dialer)))
}

func platformsSetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "set NAME --iss ISS --keys (URL | FILE)",
		Short: "Add a platform, or replace its entry",
		Long: `Set makes the cluster trust a platform, and prints the audience that its JWTs need. The
nodes fetch the keys from a URL every minute. Keys from a file stay until you set others.
The audience and the claim stay as they are unless you name them.
The claim cannot change while principals are bound to the platform.

You need the action access. The platform's owner can act as every principal that is
bound to it, so a second person must approve. Run the command again after that.`,
		Args: cli.ValidArgs(wantPlatform, cloakroom.ValidName),
	}
	iss := c.Flags().String("iss", "", "exact value of the claim iss in the platform's JWTs")
	keys := c.Flags().String("keys", "", "https URL or file of the platform's JSON Web Key Set")
	ca := c.Flags().String("keys-cacert", "", "file with the CA of that URL, in place of the CAs of the nodes' machines or the public ones")
	audience := c.Flags().String("audience", "", "value that the JWTs must have in aud; at first cloakroom: and the cluster's id")
	claim := c.Flags().String("claim", "", "name of the claim that identifies a workload; at first sub")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *iss == "" || *keys == "" {
			return cli.Usagef("give --iss and --keys: the platform's /.well-known/openid-configuration has them as issuer and jwks_uri")
		}
		if c.Flags().Changed("audience") && *audience == "" {
			return cli.Usagef("--audience: want a value; `cloakroom platforms list` shows the cluster's own")
		}
		if c.Flags().Changed("claim") && *claim == "" {
			return cli.Usagef("--claim: want the name of a claim, such as sub")
		}
		p := client.Platform{Name: args[0], Iss: *iss, Audience: *audience, Claim: *claim}
		if err := readKeys(env, &p, *keys); err != nil {
			return err
		}
		if c.Flags().Changed("keys-cacert") {
			if err := readCA(env, &p, *ca); err != nil {
				return err
			}
		}
		allowPropagation(dialer, c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error { return setPlatform(c.Context(), env, server, p) })
	}
	return env.JSONFlag(c)
}

// maxPlatformFile leaves room in a request of the operator port for escapes.
const maxPlatformFile = 48 << 10

// readKeys fills p from --keys. Like readCA it checks the file here, so that a private key is never sent.
func readKeys(env *cli.Env, p *client.Platform, source string) error {
	if strings.Contains(source, "://") {
		p.KeysURL = source
		return nil
	}
	text, err := env.ReadFile(source, "keys")
	if err != nil {
		return err
	}
	if _, err := jwks.Parse(text); err != nil {
		return cli.Usagef("--keys: %w", err)
	}
	if len(text) > maxPlatformFile {
		return cli.Usagef("--keys: the file has more than %d KiB", maxPlatformFile>>10)
	}
	p.Keys = string(text)
	return nil
}

func readCA(env *cli.Env, p *client.Platform, path string) error {
	if path == "" {
		return cli.Usagef("--keys-cacert: want a file")
	}
	text, err := env.ReadFile(path, "CA")
	switch {
	case err != nil:
		return err
	case len(text) > maxPlatformFile:
		return cli.Usagef("--keys-cacert: the file has more than %d KiB; keep only the CAs that the platform uses", maxPlatformFile>>10)
	case !bytes.Contains(text, []byte("BEGIN CERTIFICATE")) || bytes.Contains(text, []byte("PRIVATE KEY")) || !utf8.Valid(text):
		return cli.Usagef("--keys-cacert: want a UTF-8 file with certificates in PEM, and without a private key")
	}
	p.CA = string(text)
	return nil
}

func setPlatform(ctx context.Context, env *cli.Env, server *client.Client, p client.Platform) error {
	result, err := server.SetPlatform(ctx, p)
	switch {
	case errors.Is(err, cloakroom.ErrMalformed) || errors.Is(err, cloakroom.ErrSchema):
		return cli.UsageError(err)
	case err != nil:
		return err
	case result.FetchError != "":
		return cli.WithHint(fmt.Errorf("%s is stored, but the node cannot fetch its keys: %s", p.Name, cli.Printable(result.FetchError)),
			"The address must answer without a login, and a CA of its own needs --keys-cacert: see docs/govern/workloads.md.\n"+
				"Any earlier keys stay valid. The nodes try again every minute, and this command does at once.")
	case env.JSON:
		return cli.PrintJSON(env.Out, result)
	}
	_, err = fmt.Fprintf(env.Out, "%s is trusted. Its JWTs need the audience %s\n", p.Name, cli.Printable(result.Audience))
	return err
}

func platformsRemoveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := setStateCommand(env, dialer, "remove", "removed", "End the trust in a platform",
		`Remove refuses all JWTs of a platform, like a revocation. It needs no second person.
Its principals stay, and work again if you set a platform of that name.`, (*client.Client).RemovePlatform)
	c.Args = cli.ValidArgs(wantPlatform, cloakroom.ValidName)
	return c
}

func platformsListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Short: "Show the audience, the platforms, and why JWTs were refused",
		Long: `List shows the audience that JWTs need, the platforms, and each node's latest reasons for
refusing a JWT. You need the action access, operate, custody or audit.`,
		Args: cobra.NoArgs,
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Platforms(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, list)
		}
		printAudiences(env, &list)
		return errors.Join(printPlatforms(env, list.Platforms), printRefusals(env, &list))
	})
	return env.JSONFlag(c)
}

// printAudiences prints the cluster's audience, and the platforms that have another audience or JWT claim.
func printAudiences(env *cli.Env, list *client.PlatformList) {
	fmt.Fprintf(env.Out, "JWTs need the audience %s\n", cli.Printable(list.Audience))
	for _, p := range list.Platforms {
		if p.Audience != "" {
			fmt.Fprintf(env.Out, "Those of %s need the audience %s instead\n", cli.Printable(p.Name), cli.Printable(p.Audience))
		}
		if p.Claim != "" {
			fmt.Fprintf(env.Out, "The claim %s identifies the workloads of %s\n", cli.Printable(p.Claim), cli.Printable(p.Name))
		}
	}
	fmt.Fprintln(env.Out)
}

func printPlatforms(env *cli.Env, list []client.PlatformStatus) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(env.Out, "The cluster trusts no platform, so it refuses every JWT.")
		return err
	}
	rows := [][]string{{"platform", "iss", "keys", "from", "principals"}}
	for _, p := range list {
		rows = append(rows, []string{p.Name, p.Iss, strconv.Itoa(len(p.KeyIDs)), cmp.Or(p.KeysURL, "a file"), strings.Join(p.Principals, ", ")})
	}
	err := cli.PrintTable(env.Out, rows)
	for _, p := range list {
		printWarnings(env, p.Name, p.Warnings)
	}
	return err
}

func printRefusals(env *cli.Env, list *client.PlatformList) error {
	if len(list.Unanswered) > 0 {
		fmt.Fprintf(env.Err, "Note: refusals may be missing, because these nodes did not answer: %s.\n", cli.Printable(strings.Join(list.Unanswered, ", ")))
	}
	if len(list.Refusals) == 0 {
		return nil
	}
	rows := [][]string{{"last refused", "node", "times", "reason"}}
	for _, r := range list.Refusals {
		rows = append(rows, []string{r.Last, r.Node, strconv.Itoa(r.Count), r.Reason})
	}
	fmt.Fprintln(env.Out)
	return cli.PrintTable(env.Out, rows)
}

// workloadFlag adds --workload. The function that it returns checks the flag against those for a token.
func workloadFlag(c *cobra.Command, workload *string) (check func() error) {
	flags := c.Flags()
	flags.StringVar(workload, "workload", "", "accept the JWTs of this `PLATFORM/SUB` in place of a token; see cloakroom platforms")
	return func() error {
		switch {
		case !flags.Changed("workload"):
		case *workload == "":
			return cli.Usagef("--workload: want PLATFORM/SUB")
		case flags.Changed("token-hash") || flags.Changed("out") || flags.Changed("wrap"):
			return cli.Usagef("--workload takes the place of a token, so leave out --token-hash, --out and --wrap")
		}
		return nil
	}
}
