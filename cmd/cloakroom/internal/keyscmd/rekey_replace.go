package keyscmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
	"cloakroom/securemem/recovery"
)

// replaceShareFile replaces the only share of a cluster, which is in a file. The new share is kept in a
// second file until the node's keyring file is encrypted to it. `cloakroom up` reads both files, so it can
// start after a crash at any moment. Repeating this command then finishes the work.
func replaceShareFile(ctx context.Context, env *cli.Env, server *client.Client, given string) error {
	path := cli.ShareFile(given)
	pending := cli.NewShareFile(path)
	if left := cli.NewShareFile(given); !sameFile(left, pending) && exists(left) {
		if err := moveShare(env, left, pending); err != nil {
			return err
		}
	}
	if err := prepareNewShare(ctx, env, server, path, pending); err != nil {
		return err
	}
	told, err := confirmShare(ctx, env, server, pending)
	if errors.Is(err, cloakroom.ErrShare) {
		return cli.WithHint(err, pending+" is left from an earlier attempt. Move it away, and repeat the command.")
	}
	if err != nil {
		return err
	}
	kept, err := keepShare(env, path, path)
	if err != nil {
		return err
	}
	err = os.Rename(pending, path) // one step, so that path holds the old share for as long as pending exists
	switch {
	case err != nil:
	case env.JSON:
		err = cli.PrintJSON(env.Out, map[string]any{"shares": told.Shares, "file": path, "old_file": kept})
	default:
		_, err = fmt.Fprintf(env.Out, "%s holds the new share: replace your copies of it. The data key is being rotated.\n"+
			"%s holds the old share. Keep it for as long as you keep backups from before now: only it opens them.\n", cli.Printable(path), cli.Printable(kept))
	}
	return err
}

// prepareNewShare makes sure that pending holds a new share, whatever an interrupted attempt has left.
func prepareNewShare(ctx context.Context, env *cli.Env, server *client.Client, path, pending string) error {
	current, err := fingerprintIn(env, path)
	if err != nil {
		return err
	}
	left := ""
	if exists(pending) {
		if left, err = fingerprintIn(env, pending); err != nil {
			return cli.WithHint(err, pending+" is left from an earlier attempt. Move it away, and repeat the command.")
		}
	}
	keys, err := server.KeysStatus(ctx)
	if err != nil {
		return err
	}
	isSet := func(set *client.ShareSet, fingerprint string) bool {
		return set != nil && set.Fingerprint == fingerprint
	}
	switch {
	case isSet(keys.Shares, left), isSet(keys.NewShares, left):
		return nil
	case keys.Shares != nil && keys.Shares.Count > 1:
		return cli.Usagef("--replace: the cluster has %d shares; name the holder of each new one with --custodian", keys.Shares.Count)
	case !isSet(keys.Shares, current): // the node will say why it refuses this share, so change nothing
		return fetchOnlyShare(ctx, env, server, path, pending)
	}
	if left != "" { // it was cancelled, or a restore has undone its rekey, and then later backups need it
		if _, err := keepShare(env, pending, path); err != nil {
			return err
		}
		if err := os.Remove(pending); err != nil {
			return err
		}
	}
	if keys.NewShares != nil && keys.NewShares.Count == 1 { // its key has ended with the process that ordered it
		fmt.Fprintln(env.Err, "Cancelling the new share of an earlier attempt, which was never confirmed.")
		if err := server.CancelRekey(ctx); err != nil {
			return err
		}
	}
	return fetchOnlyShare(ctx, env, server, path, pending)
}

// fingerprintIn returns the fingerprint of the share in a file.
func fingerprintIn(env *cli.Env, file string) (string, error) {
	share, err := ReadShare(env, file)
	if err != nil {
		return "", err
	}
	defer clear(share)
	fingerprint, err := recovery.FingerprintOf(share)
	if err != nil {
		return "", cli.Usagef("--share-file: %w", err)
	}
	return fingerprint, nil
}

// keepShare copies the share in file to a file beside path, because backups may need it. The copy's name, which it
// returns, contains the fingerprint that those backups ask for.
func keepShare(env *cli.Env, file, path string) (string, error) {
	fingerprint, err := fingerprintIn(env, file)
	if err != nil {
		return "", err
	}
	kept := cli.OldShareFile(path, fingerprint)
	return kept, copyShare(env, file, kept)
}

// copyShare copies a share to a new file. If that file has the share already, it does nothing.
func copyShare(env *cli.Env, from, to string) error {
	share, err := ReadShare(env, from)
	if err != nil {
		return err
	}
	defer clear(share)
	there, _ := ReadShare(env, to) // after an error, WriteNew creates the file or says why it cannot
	defer clear(there)
	if bytes.Equal(there, share) {
		return nil
	}
	return cli.WriteNew(to, share, []byte("\n"))
}

// moveShare moves a share to a new file, which may be on another disk.
func moveShare(env *cli.Env, from, to string) error {
	if err := copyShare(env, from, to); err != nil {
		return err
	}
	return os.Remove(from)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// sameFile reports whether both paths lead to one file.
func sameFile(a, b string) bool {
	first, _ := os.Stat(a)
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// fetchOnlyShare orders one new share with the one in path, and writes it to pending. The share travels
// encrypted to a key that exists only in this process.
func fetchOnlyShare(ctx context.Context, env *cli.Env, server *client.Client, path, pending string) error {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		return err
	}
	out, err := wholefile.Create(pending) // first, so that nothing changes if the folder is full or not writable
	if err != nil {
		return err
	}
	defer out.Discard()
	status, err := orderShares(ctx, env, server, client.RekeyOrder{Custodians: []string{identity.Recipient().String()}}, path)
	if err != nil {
		return err
	}
	if len(status.Deliveries) != 1 {
		return errors.New("the node has made no new share")
	}
	plain, err := age.Decrypt(bytes.NewReader(status.Deliveries[0]), identity)
	if err != nil {
		return fmt.Errorf("decrypt the new share: %w", err)
	}
	share, err := io.ReadAll(plain)
	defer clear(share)
	if err != nil {
		return fmt.Errorf("decrypt the new share: %w", err)
	}
	return out.CommitWith(share, []byte("\n"))
}
