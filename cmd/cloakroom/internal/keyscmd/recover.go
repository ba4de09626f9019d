package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

// recoverFlags are the flags of recover.
type recoverFlags struct {
	order             client.RecoveryOrder
	shareFile, ticket string
	yes               bool
	newKeys           newKeysFlags
	connection        string // from connectionFlags
}

func recoverCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f recoverFlags
	c := &cobra.Command{
		Use:   "recover",
		Short: "Recover from the remaining copies when most nodes or their disks are lost",
		Long: `Recover restarts the directory and each shard that has lost its majority from the
newest remaining copy. Start a surviving node if none runs; it may be sealed.
Name each node that will not come back:

  age -d -i key.txt custodian-1.share.age | cloakroom recover --gone n2 --gone n3

It needs no token. Instead, as many custodians as are needed to unseal must each run it
with their share, and with the same --gone and --from. With the last share it shows what
would be kept and lost, and changes nothing. --confirm carries that plan out. The shares
that were given are in force afterwards.

--from names a file of 'backup save', the copied folder of a stopped node, or a copy of
a node's shards/aside, on the machine of the node that you call. Subjects that were
erased after that copy stay erased, if the newest copy of the directory lists their
erasure.

After 'backup restore', custodians give their shares with --accept-unknown-erasures
alone. That unseals the node if necessary, and lets the cluster show values again.

--new-keys is for a sealed node, after another one was compromised. It replaces the
keys, the shares and all tokens, and excludes all other nodes from the cluster. Every
custodian names the same recipients, as for 'node init'. Read docs/operate/keys.md
first.`,
		Args: cli.WantArgs(0, "name each missing node with --gone, and give the share on standard input or with --share-file"),
	}
	flags := c.Flags()
	flags.StringSliceVar(&f.order.Gone, "gone", nil, "node that will not come back; may be given several times")
	flags.StringVar(&f.order.From, "from", "", "absolute path of a backup, on the machine of the node")
	flags.StringVar(&f.shareFile, "share-file", "", "file with the share; standard input if not given")
	flags.StringVar(&f.ticket, "confirm", "", "carry out the plan that was shown with this ticket")
	flags.BoolVar(&f.order.AcceptUnknownErasures, "accept-unknown-erasures", false, "let a restored cluster serve, although it lacks the erasures from after its backup")
	flags.BoolVar(&f.yes, "yes", false, "carry out the plan without --confirm")
	f.newKeys.addTo(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := f.check(); err != nil {
			return err
		}
		f.connection = connectionFlags(c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if f.ticket != "" {
				return confirmRecovery(c.Context(), env, server, f.ticket)
			}
			return requestRecovery(c.Context(), env, server, &f)
		})
	}
	return env.JSONFlag(connect.UseOperatorPort(c))
}

// connectionFlags returns the given flags that select the node, for use in a printed command.
func connectionFlags(c *cobra.Command) (text string) {
	for _, name := range []string{"addr", "cacert", "fingerprint"} {
		if flag := c.Flags().Lookup(name); flag.Changed {
			text += " --" + name + " " + cli.ShellQuote(flag.Value.String())
		}
	}
	return text
}

func (f *recoverFlags) check() error {
	for _, name := range f.order.Gone {
		if !cloakroom.ValidName(name) {
			return cli.Usagef("--gone: %s", cli.WantNodeName)
		}
	}
	switch {
	case f.order.AcceptUnknownErasures && (len(f.order.Gone) > 0 || f.order.From != "" || f.ticket != ""):
		return cli.Usagef("--accept-unknown-erasures takes only a share: leave out --gone, --from and --confirm")
	case f.order.From != "" && !path.IsAbs(f.order.From):
		return cli.Usagef("--from: want an absolute path, since the node reads it")
	case f.ticket != "" && (len(f.order.Gone) > 0 || f.order.From != "" || f.shareFile != ""):
		return cli.Usagef("--confirm carries out a plan as it was shown: leave out --gone, --from and --share-file")
	}
	return f.newKeys.apply(&f.order, f.ticket)
}

// requestRecovery submits one share. If that was the last share needed, it prints the plan, and
// with --yes also confirms it.
func requestRecovery(ctx context.Context, env *cli.Env, server *client.Client, f *recoverFlags) error {
	share, err := ReadShare(env, f.shareFile)
	if err != nil {
		return err
	}
	given, err := server.OrderRecovery(ctx, f.order, share)
	clear(share)
	if err != nil {
		return err
	}
	if given.Anew {
		fmt.Fprintln(env.Err, "The shares before this one were given with other --gone, --from or recipients, and are forgotten.")
	}
	if !given.UnknownSince.IsZero() && !env.JSON {
		fmt.Fprintf(env.Out, "This share accepts that erasures, revocations, restrictions, holds and blocks from %s on are unknown.\n", moment(given.UnknownSince))
	}
	if given.Ticket == "" { // after the last share, printAccepted may know more
		warnOfEarlierRestore(env, given.EarlierRestore)
	}
	if given.Ticket == "" && env.JSON {
		return cli.PrintJSON(env.Out, given)
	}
	if given.Accepted {
		_, err = fmt.Fprintln(env.Out, "The restore is accepted already: nothing is left to accept, and the share was not needed.")
		return err
	}
	if given.Ticket == "" {
		f.newKeys.warn(env)
		return printUnseal(env, client.UnsealStatus{Sealed: true, Given: given.Given, Needed: given.Needed, LapsesSec: given.LapsesSec})
	}
	p, err := followRecovery(ctx, server, given.Ticket, false)
	if err == nil && f.order.AcceptUnknownErasures {
		return printAccepted(env, p)
	}
	if err == nil && p.Plan.NewKeys != nil {
		err = f.newKeys.save(p.Plan.NewKeys)
	}
	if err == nil && !env.JSON {
		err = printPlan(env, p.Plan)
	}
	if err == nil && !env.JSON && p.Plan.NewKeys != nil {
		err = printNewKeys(env, p.Plan.NewKeys, f.newKeys.out)
	}
	switch {
	case err != nil:
		return err
	case f.yes:
		return confirmRecovery(ctx, env, server, given.Ticket)
	case env.JSON:
		return cli.PrintJSON(env.Out, map[string]any{"state": p.State, "plan": p.Plan, "ticket": given.Ticket})
	}
	_, err = fmt.Fprintf(env.Out, "\nNothing is changed yet. To continue, run this against the same node within 15 minutes:\n\n  cloakroom recover --confirm %s\n", cli.Printable(given.Ticket+f.connection))
	return err
}

// warnOfEarlierRestore tells a custodian that the backup is of a restored cluster, unless earlier is nil.
func warnOfEarlierRestore(env *cli.Env, earlier *client.EarlierRestore) {
	if earlier != nil && !env.JSON {
		fmt.Fprintf(env.Out, "warning: %s\n", earlier)
	}
}

// printSharesInForce names the shares of a cluster whose directory goes on from one copy, which cannot know of a
// later rekey.
func printSharesInForce(env *cli.Env, p *client.RecoveryPlan) {
	if p.Shares != "" {
		fmt.Fprintln(env.Out, cli.SharesInForce(p.Shares))
	}
}

func printAccepted(env *cli.Env, p client.RecoveryProgress) error {
	warnOfEarlierRestore(env, p.Plan.EarlierRestore)
	if env.JSON {
		return cli.PrintJSON(env.Out, p)
	}
	printSharesInForce(env, p.Plan)
	if p.Plan.Unloaded > 0 {
		_, err := fmt.Fprintf(env.Out, "The restore is accepted, as of %s. The cluster serves once it has loaded every shard.\n"+
			"Join the other nodes now. `cloakroom health` says how many it waits for.\n", moment(p.Plan.Newest))
		return err
	}
	_, err := fmt.Fprintf(env.Out, "The cluster serves again, as of %s.\n%s", moment(p.Plan.Newest), nextSteps)
	return err
}

func confirmRecovery(ctx context.Context, env *cli.Env, server *client.Client, ticket string) error {
	if cli.IsTerminal(env.Err) {
		fmt.Fprintln(env.Err, "Recovering. The node continues even if this command is interrupted.")
	}
	p, err := followRecovery(ctx, server, ticket, true)
	if err != nil {
		return err
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, p)
	}
	_, err = fmt.Fprint(env.Out, recoverySummary(p.Plan))
	return err
}

// recoverySummary describes the result of a recovery and the next steps.
func recoverySummary(plan *client.RecoveryPlan) string {
	if plan.NewKeys != nil {
		return newKeysSummary(plan.NewKeys)
	}
	var stopped []string
	for _, s := range plan.Shards {
		if s.Node == "" {
			stopped = append(stopped, fmt.Sprint(s.Shard))
		}
	}
	if len(stopped) > 0 {
		return "Not all is recovered: no copy was found of shard " + strings.Join(stopped, ", ") + ".\n" +
			"Keep the folders of the other nodes, and run `cloakroom recover --from FOLDER` with each of them, or with a backup.\n" +
			"If none is left, `cloakroom health` says what to do.\n"
	}
	return "Recovered. " + nextSteps
}

const nextSteps = "Join new nodes: until then each shard may have one copy only.\n" +
	"If services now get 429, an access manager runs `cloakroom principals budget NAME --unblock`.\n" +
	"Ids and sources that a shard does not know are unavailable until `cloakroom shards accept-loss`.\n" +
	"Until then, every sign-up with a unique value gets 503 too. See docs/operate/recovery.md before you accept.\n"

// followRecovery polls the node until the plan is ready, or the recovery has finished or failed.
func followRecovery(ctx context.Context, server *client.Client, ticket string, confirm bool) (client.RecoveryProgress, error) {
	for {
		p, err := server.FollowRecovery(ctx, ticket, confirm)
		switch {
		case err != nil:
			return p, err
		case p.State == "failed":
			return p, errors.New(cli.Printable(p.Error))
		case p.Plan != nil && p.State != "recovering":
			return p, nil
		}
		if err := wait.For(ctx, 200*time.Millisecond); err != nil {
			return p, err
		}
	}
}

func printPlan(env *cli.Env, p *client.RecoveryPlan) error {
	rows := [][]string{{"shard", "subjects it had", "in the copy", "copy", "as of"}}
	for _, s := range p.Shards {
		row := []string{fmt.Sprint(s.Shard), fmt.Sprint(s.Had), fmt.Sprint(s.Kept), "on " + s.Node, moment(s.Newest)}
		switch {
		case s.Node == "":
			row[3], row[4] = "none: it stays stopped", ""
		case s.Backup:
			row[3] = "in the backup"
		}
		rows = append(rows, row)
	}
	if err := cli.PrintTable(env.Out, rows); err != nil {
		return err
	}
	fmt.Fprint(env.Out, "\nWhat was written after the time of a copy may be lost.\n")
	if p.Alone {
		fmt.Fprintf(env.Out, "The directory goes on from one copy, as of %s.\nLater erasures and revocations may be missing: repeat them.\n", moment(p.Newest))
		fmt.Fprintln(env.Out, "If the other nodes are only cut off, they go on serving until somebody stops them.")
		printSharesInForce(env, p)
	} else {
		fmt.Fprintln(env.Out, "The directory has its majority: every erasure that it knows holds.")
	}
	if p.WaitSec > 0 {
		fmt.Fprintf(env.Out, "The recovery waits until the leases of the missing nodes are over, %d s from now.\n", p.WaitSec)
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(env.Out, "Warning: %s\n", cli.Printable(warning))
	}
	return nil
}

func moment(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	return t.Format(time.RFC3339)
}
