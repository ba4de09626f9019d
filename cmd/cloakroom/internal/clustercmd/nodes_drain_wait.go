package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/probe"
	"cloakroom/internal/wait"
)

const (
	// drainPoll is the pause between two checks of a drain, and stuckPoll that between two checks whether it is stuck.
	drainPoll = 300 * time.Millisecond
	stuckPoll = 10 * time.Second
	// drainTimeout is how long temporary errors are tolerated.
	drainTimeout = 30 * time.Second
	// A drain that waits only for leaders ends if none has moved for leadersTimeout, or for maxLeadersTimeout if the cause
	// may pass by itself.
	leadersTimeout    = 20 * time.Second
	maxLeadersTimeout = 5 * time.Minute
)

// waitForDrain waits until a drain is done, and shows its progress.
func waitForDrain(ctx context.Context, env *cli.Env, server *client.Client, name string, leadersOnly bool) error {
	what := "replicas"
	if leadersOnly {
		what = "leaders"
	}
	show := progressbar.New(env.Err, what+" moved")
	defer show(0, 0)
	interrupted := func(cause error) error {
		return fmt.Errorf("%w: the drain of %s goes on; `nodes drain %s --cancel` ends it", cause, name, name)
	}
	most := 0 // the most that was ever left to move
	var leaders leadersProgress
	answered := time.Now()
	checked := time.Now()
	for {
		n, err := server.Node(ctx, name)
		switch {
		case ctx.Err() != nil:
			return interrupted(context.Canceled)
		case err != nil:
			temporary := failure.ExitCode(err) == cli.ExitNotNow // perhaps an election
			if !temporary || time.Since(answered) > drainTimeout {
				return err
			}
		case n.Drain == nil:
			return fmt.Errorf("%s is not draining any more: somebody ended it", name)
		case n.Drain.LeadersOnly && !leadersOnly:
			return errDrainWeakened(name)
		case n.Drain.SetAside != "" && !leadersOnly:
			return setAsideError(n)
		case leadersOnly && leadersDrained(n):
			show(0, 0)
			printLeadersDrained(ctx, env, server, n)
			return nil
		case n.Drain.Done:
			show(0, 0)
			return printDrained(ctx, env, server, n)
		default:
			answered = time.Now()
			leaders.update(n, leadersOnly)
			most = max(most, n.Drain.Left)
			show(most-n.Drain.Left, most)
		}
		if time.Since(checked) > stuckPoll {
			if err := checkDrainStuck(ctx, server, name, leaders.stalledFor()); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			checked = time.Now()
		}
		if err := wait.For(ctx, drainPoll); err != nil {
			return interrupted(err)
		}
	}
}

// leadersDrained reports whether a drain of leaders has nothing left to wait for.
func leadersDrained(n client.Node) bool {
	becameFullDrain := !n.Drain.LeadersOnly
	if becameFullDrain && n.Leads == 0 {
		return true
	}
	return n.Drain.Done
}

// leadersProgress records since when a drain has waited only for leaders, without any having moved.
type leadersProgress struct {
	fewest int       // the fewest leaders that were left; a leadership that comes back is no progress when it moves again
	since  time.Time // zero while the drain waits for something else
}

func (p *leadersProgress) update(n client.Node, leadersOnly bool) {
	waitsForLeaders := n.Leads > 0 && (leadersOnly || n.Drain.Nowhere)
	switch {
	case !waitsForLeaders:
		p.since = time.Time{}
	case p.since.IsZero() || n.Leads < p.fewest:
		*p = leadersProgress{fewest: n.Leads, since: time.Now()}
	}
}

func (p *leadersProgress) stalledFor() time.Duration {
	if p.since.IsZero() {
		return 0
	}
	return time.Since(p.since)
}

// errDrainWeakened means that --leaders-only has replaced the full drain for which the command waited.
func errDrainWeakened(name string) error {
	err := fmt.Errorf("%s is not being emptied any more: somebody has changed its drain to --leaders-only", name)
	return cli.WithHint(cli.WithCode(cli.ExitNotNow, err), "Keep it running, and run `cloakroom nodes drain "+name+"` again.")
}

// errDrainStuck means that a drain cannot finish until an operator acts.
var errDrainStuck = cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("the drain cannot finish")),
	"A shard without a majority cannot move: `cloakroom health` says what to do. "+
		"The drain then continues by itself, unless you run `nodes drain NAME --cancel`.")

// errDrainDisk means that the node can neither delete its files nor hand its audit log over.
var errDrainDisk = cli.WithHint(
	cli.WithCode(cli.ExitNotNow, errors.New("the drain cannot finish, because the node's disk has failed")),
	"`cloakroom health` says what to do. Other nodes take over its replicas meanwhile, if they can.")

// checkDrainStuck returns an error if waiting for the drain cannot help. stalled is how long no leader has moved.
func checkDrainStuck(ctx context.Context, server *client.Client, name string, stalled time.Duration) error {
	cluster, err := probe.ReadCluster(ctx, server)
	switch {
	case err != nil:
		return nil // without the cluster's status, keep waiting
	case cluster.DiskFailed(name):
		return errDrainDisk
	case cluster.Stuck(name):
		return errDrainStuck
	case stalled < leadersTimeout:
		return nil
	}
	reason, passes := cluster.LeadersObstacle(name)
	if passes && stalled < maxLeadersTimeout {
		return nil
	}
	return cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("its leaders have not moved: "+reason)),
		"The drain stays in force, and moves them when it can. `cloakroom nodes drain "+name+" --cancel` ends it.")
}

// printLeadersDrained prints the result of a drain of leaders.
func printLeadersDrained(ctx context.Context, env *cli.Env, server *client.Client, n client.Node) {
	if n.Leads == 0 {
		fmt.Fprintf(env.Out, "%s leads nothing any more, until `nodes drain %s --cancel`\n", n.Name, n.Name)
	} else {
		fmt.Fprintf(env.Out, "%s still leads %d of the groups, because no other node may lead them; `nodes drain %s --cancel` ends the drain\n",
			n.Name, n.Leads, n.Name)
	}
	checkSafeToStop(ctx, env, server, n.Name)
}

// checkSafeToStop asks as `nodes safe-to-stop` does, and warns unless the answer is yes.
func checkSafeToStop(ctx context.Context, env *cli.Env, server *client.Client, name string) (safe bool) {
	safe, reasons, err := server.SafeToStop(ctx, name)
	if err != nil {
		reasons = []string{cli.ErrorText(err)}
	}
	if !safe {
		fmt.Fprintf(env.Err, "warning: do not stop %s until `cloakroom nodes safe-to-stop %s` allows it: %s\n",
			name, name, cli.Printable(strings.Join(reasons, "; ")))
	}
	return safe
}

// errNoDrainTarget means that a drain has moved the leaders, but no node can take the replicas.
var errNoDrainTarget = cli.WithHint(
	cli.WithCode(cli.ExitNotNow, errors.New("there is no other node for the replicas: only its leaders were moved")),
	"A drain takes four running nodes, including this one, or two if cluster.replication is 1. "+
		"Add a node and drain again, or move only the leaders with --leaders-only; "+
		"`nodes drain NAME --cancel` ends it.")

// printDrained prints the result of a full drain that has moved all it can. It returns an error unless the node is empty.
func printDrained(ctx context.Context, env *cli.Env, server *client.Client, n client.Node) error {
	audit := n.Drain.Audit
	switch {
	case n.Drain.Shortage != nil:
		err := fmt.Errorf("%s still holds %d of its replicas, because the other nodes have no room",
			n.Name, n.Drain.Left)
		return cli.WithHint(cli.WithCode(cli.ExitNotNow, err),
			"Keep it running. The drain continues by itself when there is room, "+
				"and `cloakroom health` says how much is needed. `cloakroom nodes drain "+n.Name+" --cancel` ends it.")
	case n.Drain.Nowhere || n.Drain.Left > 0:
		return fmt.Errorf("%s: %w", n.Name, errNoDrainTarget)
	case audit.State == sysapi.HandOverFailed:
		err := fmt.Errorf("%s has no replicas left, but its audit log was not copied: %s", n.Name, audit.Reason)
		return cli.WithHint(cli.WithCode(cli.ExitNotNow, err), "Fix that and drain again. "+saveAuditLog(n.Name))
	}
	holds := "nothing"
	switch {
	case !n.Alive:
		holds = "no replica"
		fmt.Fprintf(env.Err, "%s does not answer, so its disk may still hold encrypted files.\n", n.Name)
	case n.Machine != nil && len(machineAdvice(n.Machine)) > 0:
		holds = "no data"
	}
	next := ""
	if checkSafeToStop(ctx, env, server, n.Name) {
		next = " and can be stopped, then removed"
	}
	if audit.State == sysapi.HandOverDone {
		fmt.Fprintf(env.Out, "%s is drained: it holds %s%s; %s has its audit log\n", n.Name, holds, next, cli.Printable(audit.To))
		return nil
	}
	if next != "" {
		next = "," + next
	}
	fmt.Fprintf(env.Out, "%s is drained: it holds %s but its audit log%s\n", n.Name, holds, next)
	fmt.Fprintf(env.Err, "Its audit log was not copied now, because %s. %s\n", cli.Printable(audit.Reason), saveAuditLog(n.Name))
	return nil
}
