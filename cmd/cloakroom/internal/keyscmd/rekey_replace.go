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
func replaceShareFile(ctx context.Context, env *cli.Env, server *client.Client, path string) error {
	pending := path + cli.NewShareSuffix
	old, err := ReadShare(env, path)
	if err != nil {
		return err
	}
	defer clear(old)
	fingerprint, err := recovery.FingerprintOf(old)
	if err != nil {
		return cli.Usagef("--share-file: %w", err)
	}
	if _, err := os.Stat(pending); err != nil {
		if err := fetchOnlyShare(ctx, env, server, path, pending); err != nil {
			return err
		}
	}
	told, err := confirmShare(ctx, env, server, pending)
	if errors.Is(err, cloakroom.ErrShare) {
		return cli.WithHint(err, pending+" is left from an earlier attempt. Move it away, and repeat the command.")
	}
	if err != nil {
		return err
	}
	// Older backups need the old share. Its file name contains the fingerprint of the shares that those backups ask for.
	kept := cli.OldShareFile(path, fingerprint)
	if _, err := os.Stat(kept); err != nil {
		if err := cli.WriteNew(kept, old, []byte("\n")); err != nil {
			return err
		}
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

// fetchOnlyShare orders one new share with the one in path, and writes it to pending. The share travels
// encrypted to a key that exists only in this process.
func fetchOnlyShare(ctx context.Context, env *cli.Env, server *client.Client, path, pending string) error {
	keys, err := server.KeysStatus(ctx)
	if err != nil {
		return err
	}
	if keys.Shares != nil && keys.Shares.Count > 1 {
		return cli.Usagef("--replace: the cluster has %d shares; name the holder of each new one with --custodian", keys.Shares.Count)
	}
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
