// Package gatewaycmd has the commands that set up and run a gateway: `gateway init`, `gateway run` and `gateway rotate-keys`.
package gatewaycmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/gateway"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Command returns the command `gateway`.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "gateway",
		Short: "Sign people in and show names for an application that holds no token",
		Long: `A gateway stands between an application and its OpenID Connect provider. It stores names
and addresses in the cluster, and gives the application only markers. A script shows the
names to people who are signed in. docs/operate/gateway.md describes its configuration
file.`,
	}
	c.PersistentFlags().String("config", "", "configuration file of the gateway")
	return cli.Group(c, initCommand(env, dialer), runCommand(env, dialer), rotateCommand(env))
}

func readConfig(c *cobra.Command) (*gateway.Config, error) {
	cfg, err := gateway.ReadConfig(c.Flag("config").Value.String())
	if err != nil {
		return nil, cli.UsageError(err)
	}
	return cfg, nil
}

func initCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return connect.UseOperatorPort(&cobra.Command{
		Use:   "init",
		Short: "Make a gateway's keys and principals, or bring them up to date",
		Long: `Init creates the gateway's folder and keys, and any missing secret file of an
application. It also creates one principal for each of the gateway's tasks and for each
rule under "readers". Run it again after you change the configuration file: it updates
the grants, and revokes the principals of removed rules. It needs a token with the
action access:

  cloakroom gateway init --config gateway.yaml --token-file cloakroom-data/access.token

In a single-person cluster it also adds the fields, purposes and domains that the
cluster lacks. In other clusters it prints the commands that other people must run, and
exits with 3. Run it again after they have done so.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := readConfig(c)
			if err != nil {
				return err
			}
			return dialer.WithOperator(c.Context(), func(access *client.Client) error {
				return (&setup{env: env, dialer: dialer, cfg: cfg, access: access}).run(c.Context())
			})
		},
	})
}

// setup is one run of `gateway init`.
type setup struct {
	env    *cli.Env
	dialer *connect.Dialer
	cfg    *gateway.Config
	access *client.Client

	principals []client.Principal // as they were at the start
	waiting    []string           // the commands that other people must run
}

func (s *setup) say(format string, args ...any) { fmt.Fprintf(s.env.Out, format+"\n", args...) }

func (s *setup) run(ctx context.Context) (err error) {
	if s.principals, err = s.access.Principals(ctx); err != nil {
		return err
	}
	if err := s.makeFiles(); err != nil {
		return err
	}
	if err := s.ensure(ctx, s.cfg.SchemaPrincipal()); err != nil {
		return err
	}
	if err := s.completeSchema(ctx); err != nil {
		return err
	}
	if len(s.waiting) == 0 { // a grant can name only fields that exist
		if err := s.ensureAll(ctx); err != nil {
			return err
		}
	}
	if len(s.waiting) > 0 {
		for _, command := range s.waiting {
			s.say("%s", command)
		}
		return cli.WithCode(cli.ExitNotNow, cli.WithHint(errors.New("the gateway waits for other people"), "When they have run the commands above, run this one again."))
	}
	s.say("The cluster is ready for the gateway. Start it, or restart it, with `cloakroom gateway run`.")
	return nil
}

// makeFiles makes the folder, the keys and the applications' secrets, unless they exist. It also records session_ttl.
func (s *setup) makeFiles() error {
	for _, app := range s.cfg.Applications {
		if isMissing(app.SecretFile) {
			if err := cli.WriteNew(app.SecretFile, client.DrawToken(), []byte("\n")); err != nil {
				return fmt.Errorf("write the secret of %s: %w", app.ID, err)
			}
			s.say("%s: a new secret for %s", app.SecretFile, app.ID)
		}
	}
	if err := s.cfg.ReadSecrets(); err != nil {
		return cli.UsageError(err)
	}
	if isMissing(s.cfg.Data) { // it is often in an application's repository
		if err := errors.Join(os.MkdirAll(s.cfg.Data, 0o700), cli.WriteNew(filepath.Join(s.cfg.Data, ".gitignore"), []byte("*\n"))); err != nil {
			return fmt.Errorf("make the gateway's folder: %w", err)
		}
	}
	shorter, err := s.cfg.SaveSessionTTL(time.Now())
	if err != nil {
		return err
	}
	if shorter {
		s.say("session_ttl is shorter: sessions older than %s end at the gateway's next start, even if you raise it again", s.cfg.SessionTTL)
	}
	if !isMissing(s.cfg.KeysPath()) {
		return nil
	}
	s.say("%s: new keys", s.cfg.KeysPath())
	return s.cfg.AddKey(time.Now(), false)
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func rotateCommand(env *cli.Env) *cobra.Command {
	var after time.Duration
	var revoke bool
	c := &cobra.Command{
		Use:   "rotate-keys",
		Short: "Replace the keys of cookies, codes and ID tokens",
		Long: `Rotate-keys adds new keys to keys.json in the gateway's folder. Running gateways read
the file by themselves. They publish the new keys at once, and use them after --after.
Copy the file to all other gateways in that time. The old keys work until their last
session has expired, so nobody is signed out.

If the keys were stolen, --revoke invalidates them at once, which ends all sessions of
the gateway. End the applications' own sessions too, and restart them.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := readConfig(c)
			if err != nil {
				return err
			}
			if isMissing(cfg.KeysPath()) {
				return cli.Usagef("%s does not exist: `cloakroom gateway init` makes it", cfg.KeysPath())
			}
			from := time.Now()
			if !revoke {
				from = from.Add(max(after, 0))
			}
			if err := cfg.AddKey(from, revoke); err != nil {
				return err
			}
			_, err = fmt.Fprintf(env.Out, "%s has new keys, which are used from %s on. Every gateway needs that file.\n", cfg.KeysPath(), from.Format(time.RFC3339))
			return err
		},
	}
	c.Flags().DurationVar(&after, "after", 10*time.Minute, "time until the gateways use the new keys")
	c.Flags().BoolVar(&revoke, "revoke", false, "invalidate the old keys now")
	return c
}
