package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/ui/health"
	"cloakroom/internal/ui/probe"
)

// errNotSafe means that a node cannot be stopped now. errNeeded adds that this will not change until
// an operator acts.
var (
	errNotSafe = cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("not safe to stop now")),
		"`cloakroom health` says what is missing. "+
			"If a node is restarting or replicas are catching up, --wait waits for that.")
	errNeeded = cli.WithHint(fmt.Errorf("%w, and waiting will not change that", errNotSafe), "")
)

// stopAnswer says whether one node is safe to stop.
type stopAnswer struct {
	Node     string   `json:"node"`
	Safe     bool     `json:"safe"`
	Reasons  []string `json:"reasons"`
	Down     bool     `json:"down,omitempty"`     // the node is down already
	Action   string   `json:"action,omitempty"`   // what must be done, if waiting does not help
	Warnings []string `json:"warnings,omitempty"` // slow nodes that a majority would need

	problems  []health.Finding // of the cluster
	undrained bool             // the node is draining, and still holds replicas
}

func nodesSafeToStopCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "safe-to-stop NAME",
		Short: "Check whether the cluster stays available if a node stops",
		Long: `Safe-to-stop exits with 0 if every shard keeps its majority without this one node,
and the node does not have a shard's only search index while another node builds one.
Otherwise it prints the reasons and exits with 3. To check whether the cluster is
healthy, use "cloakroom health". In a rolling restart, run for each node:

  cloakroom nodes safe-to-stop n2 --wait
  (restart n2)
  cloakroom health --wait

After a yes, the node counts as stopped until it has restarted, or for a minute. So
two operators cannot stop a majority. Stop the node within that minute, or ask again.
If waiting cannot help, as in a cluster of two nodes, --wait ends immediately and says
what you must do.`,
	}
	run := func(ctx context.Context, w *connect.WaitFlag, args []string) error {
		if !cloakroom.ValidName(args[0]) {
			return cli.Usagef(cli.WantNodeName)
		}
		if w.Limit > 0 {
			return awaitSafe(ctx, env, dialer, w, args[0])
		}
		return dialer.WithOperator(ctx, func(server *client.Client) error {
			answer, err := askSafe(ctx, server, args[0])
			if err != nil {
				return err
			}
			return printSafe(env, answer)
		})
	}
	return env.JSONFlag(connect.AddWaitFlag(dialer, c, 1, cli.WantNodeName, run))
}

// askSafe asks the server whether a node is safe to stop. It also reads the cluster's status, but only to explain
// the answer.
func askSafe(ctx context.Context, server *client.Client, name string) (stopAnswer, error) {
	safe, reasons, err := server.SafeToStop(ctx, name)
	if err != nil {
		return stopAnswer{}, err
	}
	answer := stopAnswer{Node: name, Safe: safe, Reasons: append([]string{}, reasons...)}
	if cluster, err := probe.ReadCluster(ctx, server); err == nil {
		answer.Down = cluster.Down(name)
		answer.Warnings = cluster.SlowWithout(name)
		answer.undrained = slices.ContainsFunc(cluster.List, func(n client.Node) bool {
			return n.Name == name && n.Drain != nil && !n.Drain.LeadersOnly && n.Replicas > 0
		})
		if report := cluster.Judge(); !report.OnlyElecting() {
			answer.problems = report.Problems
		}
		if !safe {
			answer.Action = cluster.Obstacle(name)
		}
	}
	return answer, ctx.Err()
}

// awaitSafe asks until the node is safe to stop, waiting cannot help, or the time is up. It prints the last answer.
func awaitSafe(ctx context.Context, env *cli.Env, dialer *connect.Dialer, w *connect.WaitFlag, name string) error {
	p, err := newProbe(ctx, env, dialer, true)
	if err != nil {
		return err
	}
	defer p.Close()
	answer := stopAnswer{Node: name, Reasons: findingLines(health.Unreachable(dialer.Addr, "timeout").Problems)}
	err = w.Repeat(ctx, env.Err, func(ctx context.Context) ([]string, error) {
		now, err := probeSafe(ctx, p, name)
		if err != nil {
			return nil, err
		}
		answer = now
		needsOperator := answer.Action != ""
		if answer.Safe || needsOperator {
			return nil, nil
		}
		return answer.Reasons, nil
	})
	if err != nil {
		return err
	}
	return printSafe(env, answer)
}

// probeSafe is like askSafe, but the node that it asks may be down or starting. The answer is then "not safe", with
// the reason.
func probeSafe(ctx context.Context, p *probe.Probe, name string) (answer stopAnswer, err error) {
	public, err := p.Public.PublicStatus(ctx)
	if err == nil && public.Stage == "ready" {
		if answer, err = askSafe(ctx, p.Operator, name); err == nil {
			return answer, nil
		}
	}
	report := health.OfNode(&public, "")
	if err != nil {
		report, err = p.Explain(ctx, err)
	}
	return stopAnswer{Node: name, Reasons: findingLines(report.Problems)}, err
}

// printSafe prints the answer with its warnings and reasons. It returns an error unless the node is safe to stop.
func printSafe(env *cli.Env, answer stopAnswer) error {
	if env.JSON {
		if err := cli.PrintJSON(env.Out, answer); err != nil {
			return err
		}
	} else if answer.Safe {
		fmt.Fprintf(env.Out, "%s is safe to stop: every shard can do without this one node\n", answer.Node)
	}
	if answer.Safe && answer.undrained {
		fmt.Fprintf(env.Err, "The drain of %s has not finished, so stop it only for a restart.\n", answer.Node)
	}
	warnOfSlowNodes(env, answer.Warnings)
	if answer.Down {
		fmt.Fprintf(env.Err, "%s is down already, or cut off.\n", answer.Node)
	}
	for _, reason := range answer.Reasons {
		fmt.Fprintln(env.Err, cli.Printable(reason))
	}
	switch {
	case answer.Action != "":
		return fmt.Errorf("%s: %w\n%s", answer.Node, errNeeded, answer.Action)
	case !answer.Safe:
		return fmt.Errorf("%s: %w", answer.Node, errNotSafe)
	case len(answer.problems) > 0:
		fmt.Fprintf(env.Err, "The cluster is not well: %s. `cloakroom health` says more.\n",
			cli.Printable(answer.problems[0].Text))
	}
	return nil
}

func warnOfSlowNodes(env *cli.Env, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(text))
	}
}
