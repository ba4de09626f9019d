package datacmd

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"cloakroom/client/sealed"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func sealedCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	keygen := &cobra.Command{
		Use:   "keygen NAME",
		Short: "Generate a key pair for a reader of sealed fields",
		Long: `Keygen writes a private key to NAME.key, with mode 0600, and its public key to
NAME.pub. It never overwrites a file, and calls no server.

Give NAME.pub to the programs that write sealed values. Never put NAME.key on a node.
Keep a copy of it, because a lost key cannot be recovered, and nothing else opens the
values that were sealed only for it.`,
		Args: cli.WantArgs(1, "want a name for the two files, as in clinic"),
		RunE: func(_ *cobra.Command, args []string) error { return runKeygen(env, args[0]) },
	}
	return cli.Group(&cobra.Command{Use: "sealed", Short: "Make keys for sealed fields, and change their readers"},
		env.JSONFlag(keygen), dialer.ActorFlag(dialer.PurposeFlag(resealCommand(env, dialer)))[0])
}

func runKeygen(env *cli.Env, name string) error {
	if name == "" || name == "-" || os.IsPathSeparator(name[len(name)-1]) {
		return cli.Usagef("want a name for the two files, as in clinic")
	}
	key, err := sealed.GenerateKey()
	if err != nil {
		return err
	}
	privatePath, publicPath := name+".key", name+".pub"
	for _, path := range []string{privatePath, publicPath} {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s exists, and a key is never overwritten: choose another name", path)
		}
	}
	if err := cli.WriteNew(privatePath, key.PEM()); err != nil {
		return fmt.Errorf("write private key: %w", err)
	}
	if err := cli.WriteNew(publicPath, key.Public().PEM()); err != nil {
		return errors.Join(fmt.Errorf("write public key: %w", err), os.Remove(privatePath))
	}
	_ = os.Chmod(publicPath, 0o644) // not every file system has modes
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]string{"private_key": privatePath, "public_key": publicPath, "key_id": key.Public().String()})
	}
	_, err = fmt.Fprintf(env.Out, "%s is the private key. Keep a copy: nobody can open the values of a lost key.\n%s is the public key, for writers.\n", privatePath, publicPath)
	return err
}
