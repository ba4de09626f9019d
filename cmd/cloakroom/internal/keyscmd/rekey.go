package keyscmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// rekeyFlags are the flags of keys rekey.
type rekeyFlags struct {
	order           client.RekeyOrder
	out, shareFile  string
	cancel, replace bool
}

func rekeyCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f rekeyFlags
	c := &cobra.Command{
		Use:   "rekey",
		Short: "Replace the shares, with other custodians or another threshold",
		Long: `Rekey makes a new share for each --custodian. As many custodians as are needed to unseal
must run the same command at the same node within 15 minutes, each with their token and
their current share:

  age -d -i key.txt custodian-1.share.age | cloakroom keys rekey --threshold 2 --out new/ \
    --custodian age1… --custodian age1… --custodian age1… --revoke custodian-3

The last of them gets the new shares in --out, each encrypted to its custodian.
Repeating the command fetches them again. The old shares stay valid until every new
custodian has run 'keys confirm-share'. Then the cluster rotates its data key, which
ends the undo of earlier changes with 'backup revert'.

If the cluster has one share in a file, as with 'cloakroom up', this command does all
steps:

  cloakroom keys rekey --replace --share-file SHARE --token-file DIR/operator.token`,
		Args: cli.WantArgs(0, "name each custodian with --custodian, and give the share on standard input or with --share-file"),
	}
	flags := c.Flags()
	flags.StringArrayVar(&f.order.Custodians, "custodian", nil, "age recipient of a new share; once for each custodian")
	flags.IntVar(&f.order.Threshold, "threshold", 0, "number of new shares needed to unseal; a majority if not given")
	flags.StringSliceVar(&f.order.Revoke, "revoke", nil, "principal of a custodian who leaves; it is revoked with the old shares")
	flags.StringVar(&f.out, "out", "", "new folder for the encrypted shares")
	flags.StringVar(&f.shareFile, "share-file", "", "file with the current share; standard input if not given")
	flags.BoolVar(&f.replace, "replace", false, "replace the only share of a single-person cluster, and write it unencrypted to --share-file")
	flags.BoolVar(&f.cancel, "cancel", false, "discard new shares that are not valid yet")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := f.check(); err != nil {
			return err
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if f.cancel {
				return cancelRekey(c.Context(), env, server)
			}
			fmt.Fprintln(env.Err, "Note: new shares start a rotation, and", cli.EndsUndo)
			if _, err := warnOfRemovedDisks(c.Context(), env, server); err != nil {
				return err
			}
			if f.replace {
				return replaceShareFile(c.Context(), env, server, f.shareFile)
			}
			return runRekey(c.Context(), env, server, &f)
		})
	}
	return env.JSONFlag(c)
}

func (f *rekeyFlags) check() error {
	orders := len(f.order.Custodians) > 0 || f.order.Threshold != 0 || len(f.order.Revoke) > 0 || f.out != ""
	switch {
	case f.cancel && (orders || f.replace || f.shareFile != ""):
		return cli.Usagef("--cancel takes no other flag of rekey")
	case f.replace && (orders || f.shareFile == "" || cli.IsPipe(f.shareFile)):
		return cli.Usagef("--replace takes only --share-file, which must be a file")
	case !f.cancel && !f.replace && (len(f.order.Custodians) == 0 || f.out == ""):
		return cli.Usagef("name each new custodian with --custodian, and a folder for their files with --out")
	}
	return nil
}

func cancelRekey(ctx context.Context, env *cli.Env, server *client.Client) error {
	if err := server.CancelRekey(ctx); err != nil {
		return err
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]bool{"cancelled": true})
	}
	_, err := fmt.Fprintln(env.Out, "Cancelled: the current shares stay in force.")
	return err
}

// orderShares asks for new shares, and approves that order with a current share unless it is approved already.
func orderShares(ctx context.Context, env *cli.Env, server *client.Client, order client.RekeyOrder, shareFile string) (client.RekeyStatus, error) {
	status, err := server.OpenRekey(ctx, order)
	if errors.Is(err, cloakroom.ErrMalformed) {
		err = cli.UsageError(err) // the request held only the user's input
	}
	if err != nil || status.NewShares != nil {
		return status, err
	}
	share, err := ReadShare(env, shareFile)
	if err != nil {
		return status, err
	}
	defer clear(share)
	status, err = server.ApproveRekey(ctx, status.Order, share)
	if status.Anew {
		fmt.Fprintln(env.Err, "The shares before this one were given with other flags, and are forgotten.")
	}
	return status, err
}

func runRekey(ctx context.Context, env *cli.Env, server *client.Client, f *rekeyFlags) error {
	status, err := orderShares(ctx, env, server, f.order, f.shareFile)
	if err != nil {
		return err
	}
	files, err := writeShares(f.out, status.Deliveries)
	if err != nil {
		return fmt.Errorf("--out: %w; the cluster keeps the new shares, so repeat the command with a new folder", err)
	}
	status.Deliveries = nil
	switch {
	case env.JSON:
		return cli.PrintJSON(env.Out, struct {
			client.RekeyStatus
			Files []string `json:"files,omitempty"`
		}{status, files})
	case status.NewShares == nil:
		_, err = fmt.Fprintf(env.Out, "Share %d of %d taken. %d more custodians must run the same command at this node within %s.\n",
			status.Given, status.Needed, status.Needed-status.Given, time.Duration(status.LapsesSec)*time.Second)
		return err
	}
	for _, file := range files {
		fmt.Fprintln(env.Out, cli.Printable(file))
	}
	_, err = fmt.Fprint(env.Out, `
Send each file to its custodian, in the order of --custodian. The old shares hold until each has run:

  age -d -i KEY FILE | cloakroom keys confirm-share
`)
	return err
}

// writeShares writes encrypted shares into a folder, and returns their paths. It replaces no other file.
func writeShares(folder string, deliveries [][]byte) (paths []string, err error) {
	for i, data := range deliveries {
		path := filepath.Join(folder, fmt.Sprintf("custodian-%d.share.age", i+1))
		if there, _ := os.ReadFile(path); !bytes.Equal(there, data) {
			if err := errors.Join(os.MkdirAll(folder, 0o700), cli.WriteNew(path, data)); err != nil {
				return nil, err
			}
		}
		paths = append(paths, path)
	}
	return paths, nil
}

func confirmShareCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var shareFile string
	c := &cobra.Command{
		Use:   "confirm-share",
		Short: "Confirm that you have received your new share",
		Long: `Confirm-share proves that a custodian can open their share from 'keys rekey'. The new
shares become valid when every one of them has been confirmed, at any node:

  age -d -i key.txt custodian-1.share.age | cloakroom keys confirm-share

The cluster then rotates its data key, which ends the undo of earlier changes.
It needs no token. If no rekey is under way, it checks that a share is still valid.
A node that cannot reach a majority refuses, because it cannot know.`,
		Args: cli.WantArgs(0, "give the share on standard input, or name its file with --share-file"),
	}
	c.Flags().StringVar(&shareFile, "share-file", "", "file with the new share; standard input if not given")
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		told, err := confirmShare(ctx, env, server, shareFile)
		if err == nil && (told.Completed || len(told.Shares.Unconfirmed) > 0) {
			fmt.Fprintln(env.Err, "Note: new shares start a rotation, and", cli.EndsUndo)
		}
		switch {
		case err != nil:
		case env.JSON:
			err = cli.PrintJSON(env.Out, told)
		case len(told.Shares.Unconfirmed) > 0:
			_, err = fmt.Fprintf(env.Out, "Share %d is confirmed. The old shares hold until share %s is confirmed too.\n", told.Number, numbers(told.Shares.Unconfirmed))
		case told.Completed:
			_, err = fmt.Fprintf(env.Out, "Share %d is in force, as are all new shares. `cloakroom keys show` says when the old shares can be destroyed.\n", told.Number)
		default:
			since := "the cluster was founded"
			if !told.Shares.Since.IsZero() {
				since = moment(told.Shares.Since)
			}
			_, err = fmt.Fprintf(env.Out, "No new shares wait, so nothing has changed. Share %d is of the set %s, which has been in force since %s.\n",
				told.Number, cli.Printable(told.Shares.Fingerprint), since)
		}
		return err
	})
	return env.JSONFlag(c)
}

func confirmShare(ctx context.Context, env *cli.Env, server *client.Client, path string) (client.ConfirmedShare, error) {
	share, err := ReadShare(env, path)
	if err != nil {
		return client.ConfirmedShare{}, err
	}
	defer clear(share)
	return server.ConfirmShare(ctx, share)
}
