package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func keysCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "keys", Short: "Rotate the data key, and replace the shares",
		Long: `These commands call the operator listener of a node. "cloakroom dev" cannot change
its keys, and makes new ones at every start.`}
	return connect.UseOperatorPort(cli.Group(c, showCommand(env, dialer), rotateCommand(env, dialer), rekeyCommand(env, dialer), confirmShareCommand(env, dialer)))
}

func showCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Show the state of the data key and the shares, and what a rotation waits for",
		Long: `Show prints the epoch of the data key, the phase of a rotation and what it waits for,
and which shares are valid. With --wait it asks until no rotation is under way, and
exits with 3 if the time runs out first.`,
	}
	return env.JSONFlag(connect.AddWaitFlag(dialer, c, 0, "keys show takes no arguments", func(ctx context.Context, w *connect.WaitFlag, _ []string) error {
		return dialer.WithOperator(ctx, func(server *client.Client) error { return showKeys(ctx, env, server, w) })
	}))
}

func rotateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Encrypt everything under a new data key, while the cluster serves",
		Long: `Rotate makes a new data key, encrypts every record under it, replaces all logs and
snapshots, and then destroys the old key. Pseudonyms and versions stay the same.

A rotation ends the undo of earlier changes, because 'backup revert' cannot open the
backups of the old key. It cannot be cancelled, so undo any mistake first.

The cluster does this by itself, also across restarts. It needs every node, and waits
for one that is down. If the cluster makes backups, it keeps the old key until the next
backup. --wait follows the rotation, and exits with 3 if the time runs out first.
"settings set keys.rotate_every 90d" rotates the key every 90 days.

After a recovery, the disks of removed nodes may hold writes that a shard has lost.
The new key does not open their logs. Rotate names those nodes, and at a terminal it
asks before it begins. It does not wait for them, but it does wait for old logs that a
member has set aside.`,
	}
	return env.JSONFlag(connect.AddWaitFlag(dialer, c, 0, "keys rotate takes no arguments", func(ctx context.Context, w *connect.WaitFlag, _ []string) error {
		return dialer.WithOperator(ctx, func(server *client.Client) error {
			fmt.Fprintln(env.Err, "Note:", cli.EndsUndo)
			if err := confirmRotation(ctx, env, server); err != nil {
				return err
			}
			s, err := server.RotateKeys(ctx)
			switch {
			case err != nil:
				return err
			case w.Limit > 0:
				return showKeys(ctx, env, server, w)
			case env.JSON:
				return cli.PrintJSON(env.Out, s)
			}
			_, err = fmt.Fprintln(env.Out, "The rotation has begun. `cloakroom keys show --wait` follows it.")
			return err
		})
	}))
}

// warnOfRemovedDisks names the removed nodes whose logs a rotation makes unreadable, and reports whether there are any.
func warnOfRemovedDisks(ctx context.Context, env *cli.Env, server *client.Client) (bool, error) {
	s, err := server.KeysStatus(ctx)
	if errors.Is(err, cloakroom.ErrDenied) {
		return false, nil // the next call is refused too, and names the action that it needs
	}
	if err != nil || len(s.RemovedDisks) == 0 {
		return false, err
	}
	fmt.Fprintf(env.Err, "warning: the disks of removed nodes may hold writes that a shard has lost: %s. "+
		"After the rotation, the cluster's keys no longer open their logs. "+
		"To get those people back first, see docs/operate/recovery-old-logs.md.\n",
		cli.Printable(strings.Join(s.RemovedDisks, ", ")))
	return true, nil
}

// confirmRotation warns of the disks of removed nodes. At a terminal it then asks whether to go on.
func confirmRotation(ctx context.Context, env *cli.Env, server *client.Client) error {
	warned, err := warnOfRemovedDisks(ctx, env, server)
	if warned && env.Interactive() && !env.Confirm("Rotate the key anyway?") {
		return errors.New("no rotation was started")
	}
	return err
}

const followRotation = "`cloakroom keys show --wait` follows the rotation."

var errUnderWay = cli.WithCode(cli.ExitNotNow, cli.WithHint(errors.New("the rotation is not finished, and goes on"), followRotation))

// showKeys prints the state of the keys, with --wait once no rotation is under way.
func showKeys(ctx context.Context, env *cli.Env, server *client.Client, w *connect.WaitFlag) error {
	var s client.KeysStatus
	most := 0 // the most records that were ever left to rewrap
	// Only a new low is progress, because the number also falls and rises when a node comes and goes.
	fewest := math.MaxInt
	err := w.Repeat(ctx, env.Err, func(ctx context.Context) ([]string, error) {
		now, err := server.KeysStatus(ctx)
		if w.Limit > 0 && (errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrStarting) || errors.Is(err, cloakroom.ErrDirectoryStale)) {
			return []string{err.Error()}, nil
		}
		if err != nil {
			return nil, err
		}
		if now.Records > 0 && now.Records < fewest {
			fewest = now.Records
			w.NoteProgress()
		}
		if s = now; s.Phase == sysapi.PhaseIdle {
			return nil, nil
		}
		phase := "phase " + s.Phase
		most = max(most, s.Records)
		if s.Records > 0 {
			phase += fmt.Sprintf(", with %d of %d records done", most-s.Records, most)
		}
		return append([]string{phase}, s.Waits...), nil
	})
	switch {
	case err != nil:
		return err
	case s.Phase == "":
		return cli.WithCode(cli.ExitNotNow, cli.WithHint(errors.New("the node has not answered"), followRotation))
	case env.JSON:
		err = cli.PrintJSON(env.Out, s)
	default:
		err = cli.PrintTable(env.Out, keysRows(&s))
	}
	if err == nil && w.Limit > 0 && s.Phase != sysapi.PhaseIdle {
		return errUnderWay
	}
	return err
}

func keysRows(s *client.KeysStatus) [][]string {
	rows := [][]string{{"data key", fmt.Sprintf("epoch %d, in version %d of the keyring", s.Epoch, s.Version)}}
	add := func(name, format string, args ...any) {
		rows = append(rows, []string{name, cli.Printable(fmt.Sprintf(format, args...))})
	}
	if s.Phase == sysapi.PhaseIdle {
		add("rotation", "none is under way; the key is from %s", moment(s.Rotated))
	} else {
		add("rotation", "in the phase %s (of stage, switch, rewrap, forget, retire)", s.Phase)
	}
	if !s.Since.IsZero() {
		add("since", "%s", moment(s.Since))
	}
	if s.Records > 0 {
		add("records left", "%d", s.Records)
	}
	for _, reason := range s.Waits {
		add("waits for", "%s", reason)
	}
	if !s.Next.IsZero() {
		add("next rotation", "%s", moment(s.Next))
	}
	if len(s.RemovedDisks) > 0 {
		add("removed disks", "%s may hold lost writes, so the schedule starts no rotation until the loss is accepted",
			strings.Join(s.RemovedDisks, ", "))
	}
	if set := s.Shares; set != nil {
		add("shares", "%d of %d, fingerprint %s", set.Threshold, set.Count, set.Fingerprint)
		switch {
		case set.Since.IsZero():
		case s.Phase == sysapi.PhaseIdle:
			add("old shares", "were replaced at %s; destroy them, unless you need a backup from before then", moment(set.Since))
		default:
			add("old shares", "were replaced at %s; keep them until one rotation has ended since", moment(set.Since))
		}
	}
	if set := s.NewShares; set != nil {
		add("new shares", "%d of %d, fingerprint %s; not in force until `keys confirm-share` has seen share %s", set.Threshold, set.Count, set.Fingerprint, numbers(set.Unconfirmed))
	}
	return rows
}

func numbers(list []int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ", ")
}
