package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/ui/health"
	"cloakroom/internal/ui/probe"
)

func acceptLossCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "accept-loss [SHARD…]",
		Short: "Accept that shards have permanently lost subjects",
		Long: `A shard that may have lost subjects answers "unavailable" for every id and source
that it does not know, and all shards refuse new values of unique fields. After
accept-loss such an id is missing, like an erased one, and such a source gets a new
pseudonym. A stopped shard with no copy on any node starts again empty, and you
cannot restore a backup into it afterwards.

Without a number, the command applies to every shard that has a loss. It shows how
many subjects they had and asks for confirmation. Scripts must pass --yes.`,
	}
	yes := c.Flags().Bool("yes", false, "do not ask")
	c.RunE = func(c *cobra.Command, args []string) error {
		var shards []int
		for _, arg := range args {
			shard, err := strconv.Atoi(arg)
			if err != nil || shard < 0 || shard >= cloakroom.MaxShards {
				return cli.Usagef("want the numbers of shards, as `shards list` shows them")
			}
			shards = append(shards, shard)
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error { return runAcceptLoss(c.Context(), env, server, shards, *yes) })
	}
	return env.JSONFlag(connect.UseOperatorPort(c))
}

func runAcceptLoss(ctx context.Context, env *cli.Env, server *client.Client, shards []int, yes bool) error {
	losses, err := server.Losses(ctx, shards...)
	if err == nil {
		err = printLosses(env, losses)
	}
	if err != nil || len(losses) == 0 {
		return err
	}
	warnOfLastCopies(ctx, env, server, losses)
	warnOfLogsSetAside(ctx, env, server)
	if !yes && !(env.Interactive() && env.Confirm("Give them up for good?")) {
		return errors.New("nothing was accepted: confirm with --yes")
	}
	shards = nil // accept exactly the shards that were shown
	for _, l := range losses {
		shards = append(shards, l.Shard)
	}
	if _, err := server.AcceptLoss(ctx, shards...); err != nil {
		return err
	}
	fmt.Fprintln(env.Err, "The loss is accepted.")
	return nil
}

// warnOfLastCopies names the old disks from which a stopped shard might still be recovered.
// It only warns, because the cluster cannot inspect those disks.
func warnOfLastCopies(ctx context.Context, env *cli.Env, server *client.Client, losses []client.Loss) {
	stopped, _, _ := sumLosses(losses, true)
	if stopped == "" {
		return
	}
	if cluster, err := probe.ReadCluster(ctx, server); err == nil && len(cluster.Unwiped) > 0 {
		fmt.Fprintf(env.Err, "Warning: the old folders of %s may hold the last copy of shard %s. `cloakroom recover --from` can use one only before the loss is accepted.\n",
			cli.Printable(strings.Join(cluster.Unwiped, ", ")), stopped)
	}
}

const uncounted = "Equal numbers do not mean that nothing was lost: writes after the time of the copy or backup may not be counted."

func printLosses(env *cli.Env, losses []client.Loss) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]client.Loss{"losses": losses})
	}
	if len(losses) == 0 {
		_, err := fmt.Fprintln(env.Out, "No shard has a loss to accept.")
		return err
	}
	if sum := sysapi.SummarizeLosses(losses); sum.HasPeriod() && sum.Shards == len(losses) {
		return printLossInMemory(env, sum)
	}
	rows := [][]string{{"shard", "subjects it had", "kept", ""}}
	for _, l := range losses {
		then := ""
		if l.Stopped {
			then = "begins anew, empty"
		}
		rows = append(rows, []string{fmt.Sprint(l.Shard), fmt.Sprint(l.Had), fmt.Sprint(l.Kept), then})
	}
	if err := cli.PrintTable(env.Out, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(env.Out, "\n"+uncounted)
	return err
}

// printLossInMemory prints one paragraph about shards that were lost together with their nodes' memory.
func printLossInMemory(env *cli.Env, sum sysapi.LossSummary) error {
	shards := fmt.Sprintf("%d shards", sum.Shards)
	if sum.Shards == 1 {
		shards = "One shard"
	}
	_, err := fmt.Fprintf(env.Out, "%s may have lost %s.\n"+
		"Of %d subjects at the last count, %d were kept, but that count may lack the latest writes.\n"+
		"An auditor can list the people who were written then, also after you have accepted:\n\n    %s\n\n",
		shards, sum.Period(), sum.Had, sum.Kept, sum.AuditCommand())
	if err == nil && sum.From.IsZero() {
		_, err = fmt.Fprint(env.Out, "If you have a backup, restore from it first, as docs/operate/recovery.md says.\n\n")
	}
	return err
}

// lossRows returns the status rows about lost data, with advice.
func (s *nodeStatus) lossRows(cluster *health.Cluster) (rows [][]string) {
	if shards, had, _ := sumLosses(s.Losses, true); shards != "" {
		rows = append(rows, []string{"stopped", fmt.Sprintf("shard %s, with %d subjects: %s", shards, had, cluster.StoppedShardsAdvice())})
	}
	if shards, had, kept := sumLosses(s.Losses, false); shards != "" {
		fact := fmt.Sprintf("had %d subjects and kept %d: later writes may be lost too", had, kept)
		if kept >= had { // the surviving copy is newer than the last count of the shard's subjects
			fact = fmt.Sprintf("went on from a copy with %d subjects: later writes may be lost", kept)
		}
		rows = append(rows, []string{"loss", fmt.Sprintf("shard %s %s, and unknown ids are unavailable: %s", shards, fact, health.LossAdvice(s.Losses))})
	}
	var held []string
	for i := range s.Shards {
		if !s.Shards[i].Majority && s.Recovery == "continuous" {
			held = append(held, fmt.Sprint(i))
		}
	}
	if len(held) > 0 {
		rows = append(rows, []string{"files kept", fmt.Sprintf("shard %s: without a majority old files stay, whatever recovery.forget says", strings.Join(held, ", "))})
	}
	if !s.Directory.Majority && !slices.ContainsFunc(s.Nodes, func(n sysapi.NodeStatus) bool { return n.DiskFailed() }) {
		rows = append(rows, []string{"no majority", "start the other nodes; if they are gone for good, `recover` goes on without them"})
	}
	if needed := cluster.WhyKeepOldDisks(); len(s.Unwiped) > 0 && needed != "" {
		rows = append(rows, []string{"old disks", strings.Join(s.Unwiped, ", ") + ": keep each earlier disk of these nodes, since it may hold " + needed})
	} else if len(s.Unwiped) > 0 {
		rows = append(rows, []string{"old disks", strings.Join(s.Unwiped, ", ") + ": wipe each earlier disk of these nodes, never one that a node of the cluster uses now, then run `nodes wiped NAME`"})
	}
	return rows
}

// sumLosses lists the shards of the losses whose Stopped equals stopped, and sums the subjects that they had and kept.
func sumLosses(losses []client.Loss, stopped bool) (shards string, had, kept int) {
	var numbers []string
	for _, l := range losses {
		if l.Stopped == stopped {
			numbers, had, kept = append(numbers, fmt.Sprint(l.Shard)), had+l.Had, kept+l.Kept
		}
	}
	return strings.Join(numbers, ", "), had, kept
}
