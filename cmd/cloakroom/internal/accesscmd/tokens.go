package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// tokenCommands returns the subcommands of `principals` that replace bearer tokens.
func tokenCommands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{rotateCommand(env, dialer), exchangeCommand(env, dialer),
		setStateCommand(env, dialer, "end-old-tokens", "left with only its newest token", "Invalidate the tokens that a rotation has replaced",
			`This invalidates all tokens of a principal except the newest, without waiting for the
--overlap of their rotation to pass. Check first that the newest one works.`, (*client.Client).EndOldTokens)}
}

// wrapOptions are the flags that ask for a single-use code instead of a bearer token.
type wrapOptions struct {
	wanted bool
	ttl    time.Duration
}

func wrapFlags(c *cobra.Command) *wrapOptions {
	w := new(wrapOptions)
	c.Flags().BoolVar(&w.wanted, "wrap", false, "write a single-use code to --out, which the service exchanges for its token")
	c.Flags().DurationVar(&w.ttl, "wrap-ttl", 24*time.Hour, "how long the code can be exchanged, from the time that it becomes valid")
	return w
}

// prepare writes a new code to the file out if --wrap is given, and sets *hash and *lifetime. It reuses
// a code that the file already holds, so that a repeated command sends the same request.
func (w *wrapOptions) prepare(env *cli.Env, c *cobra.Command, out string, hash, lifetime *string) error {
	switch {
	case !w.wanted && c.Flags().Changed("wrap-ttl"):
		return cli.Usagef("--wrap-ttl needs --wrap")
	case !w.wanted:
		return nil
	case out == "" || cli.IsPipe(out) || *hash != "":
		return cli.Usagef("--wrap needs --out FILE for the code, and takes no --token-hash")
	}
	if err := cli.WriteNew(out, []byte(codePrefix), client.DrawToken(), []byte("\n")); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("write code: %w", err)
	}
	code, err := client.ReadToken(out)
	if err != nil {
		return err
	}
	if text, err := os.ReadFile(out); err != nil || !strings.HasPrefix(string(text), codePrefix) {
		return cli.Usagef("--out: the file exists and holds no code")
	}
	if !c.Flags().Changed("wrap-ttl") {
		fmt.Fprintf(env.Err, "Note: the code expires %v after it becomes valid. --wrap-ttl sets another time.\n", w.ttl)
	}
	*hash, *lifetime = code.Hash(), w.ttl.String()
	return nil
}

// codePrefix lets people tell a code from a token.
const codePrefix = "cloakroom-code."

// explainCode tells the user what to do with a new code.
func explainCode(env *cli.Env, name, file string) error {
	_, err := fmt.Fprintf(env.Out, "%s: the single-use code of %s. The service exchanges it:\n\n  cloakroom principals exchange %[1]s %[2]s.token\n", file, name)
	return err
}

// printWrapResult is printRequestResult for a principal that was requested with --wrap.
func printWrapResult(env *cli.Env, asked client.Asked, file string) error {
	if env.JSON || asked.Hash != "" {
		if err := printRequestResult(env, asked); err != nil || env.JSON {
			return err
		}
		fmt.Fprintln(env.Out)
	}
	return explainCode(env, cli.Printable(asked.Name), file)
}

func rotateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var rotation client.Rotation
	c := &cobra.Command{
		Use:   "rotate NAME",
		Short: "Give a principal a new token; the old one works for a while",
		Long: `Rotate gives a principal a new token. The old one works until --overlap is over.
The name, the grant, the budgets and the idempotency keys stay the same. The holder
generates the token and tells you its hash:

  cloakroom principals token renderer-2.token
  cloakroom principals rotate renderer --token-hash sha256:…

With --workload, the JWTs of a workload take the place of the new token.

If the grant needs a second person's approval, so does a new token. Rotate then prints
the command for the approver. Run it again after the approval.`,
		Args: cli.ValidArgs(wantPrincipal, cloakroom.ValidName),
	}
	c.Flags().StringVar(&rotation.TokenHash, "token-hash", "", "hash of the new token, which its holder gets from principals token")
	overlap := c.Flags().Duration("overlap", 24*time.Hour, "how long earlier tokens still work, up to 720h; 0 invalidates them immediately")
	out, wrap := c.Flags().String("out", "", "file for the code of --wrap"), wrapFlags(c)
	checkWorkload := workloadFlag(c, &rotation.Workload)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkWorkload(); err != nil {
			return err
		}
		if err := wrap.prepare(env, c, *out, &rotation.TokenHash, &rotation.Wrap); err != nil {
			return err
		}
		lacksToken := rotation.Workload == "" && !isHash(rotation.TokenHash)
		outWithoutWrap := *out != "" && !wrap.wanted
		if lacksToken || outWithoutWrap {
			return cli.Usagef("give --token-hash with the hash that `principals token FILE` prints, or --wrap --out FILE, or --workload")
		}
		rotation.Overlap = overlap.String()
		allowPropagation(dialer, c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			tokens, err := server.RotateToken(c.Context(), args[0], rotation)
			if errors.Is(err, cloakroom.ErrMalformed) || errors.Is(err, cloakroom.ErrSchema) {
				return cli.UsageError(err)
			}
			if err != nil {
				return err
			}
			if rotation.Workload != "" {
				defer warnOfGrant(c.Context(), env, server, args[0])
			}
			return printRotated(env, args[0], tokens, *out)
		})
	}
	return env.JSONFlag(c)
}

func printRotated(env *cli.Env, name string, tokens client.Tokens, codeFile string) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, tokens)
	}
	if tokens.OldEnds == "" {
		fmt.Fprintf(env.Out, "The earlier tokens of %s have ended.\n", name)
	} else {
		fmt.Fprintf(env.Out, "The earlier tokens of %s end by %s.\n", name, cli.Printable(tokens.OldEnds))
	}
	if codeFile != "" {
		return explainCode(env, name, codeFile)
	}
	_, err := fmt.Fprintln(env.Out, "The new token is in force.")
	return err
}

func exchangeCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	const want = "want the file with the code and the file for the token"
	c := &cobra.Command{
		Use:   "exchange CODE-FILE TOKEN-FILE",
		Short: "Exchange a single-use code for a token",
		Long: `Exchange generates a token, stores it in TOKEN-FILE and registers it with the code
from --wrap. It calls the API for services, and needs no other token. If TOKEN-FILE
exists it does nothing, so you can run it before every start of the service.

A code works once. A second exchange fails and alerts the operators.`,
		Args: cli.WantArgs(2, want),
	}
	c.Flags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_ADDR"), connect.DefaultAddress), "address of the server (CLOAKROOM_ADDR)")
	c.RunE = func(c *cobra.Command, args []string) error {
		if args[1] == "-" || args[0] == args[1] {
			return cli.Usagef(want)
		}
		dialer.TokenFile = "" // it may name the file that this command creates
		server, err := dialer.API()
		if err != nil {
			return err
		}
		defer server.Close()
		if _, err = server.TokenFromCode(c.Context(), args[0], args[1]); errors.Is(err, cloakroom.ErrUnauthenticated) {
			return errors.New("the code is unknown, has expired or is not approved yet, or its principal is blocked")
		}
		if err == nil {
			_, err = fmt.Fprintf(env.Out, "%s holds the token\n", args[1])
		}
		return err
	}
	return c
}

// tokenNotes returns a suffix for a principal's state that describes its workload, its code and its old tokens.
func tokenNotes(p *client.Principal) (notes string) {
	t := p.Tokens
	if p.Workload != "" {
		notes = ", workload " + p.Workload
	}
	if t.Code != "" && t.Code != "exchanged" {
		notes += ", code " + t.Code
	}
	if t.OldEnds != "" {
		notes += ", old token until " + t.OldEnds
	}
	return notes
}

// tokenCell returns a table cell with a request's token hash, or a note that it uses a code.
func tokenCell(g *client.Grant) string {
	if g.Workload != "" {
		return "the JWTs of " + g.Workload
	}
	if g.Wrap != "" {
		return "a single-use code that lasts " + g.Wrap + "; the requester knows it"
	}
	return g.TokenHash
}
