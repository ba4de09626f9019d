// Package upcmd has the command `up`, which founds, joins or restores a node in one folder, and runs it with its backup job.
package upcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/nodecmd"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// upFlags are the flags of up.
type upFlags struct {
	listen, browserListen, memoryLock, schema, share string
	shareCommands                                    []string

	advertise, name, joinToken string
	apiNames                   []string

	restore         []string
	cluster, before string
	accept          bool

	revokeOld, oldWiped, expireOld bool
	initOnce                       bool

	settings settings
	line     commandLine // the whole command, as it was given
}

// Command returns the command `up`.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f upFlags
	c := &cobra.Command{
		Use:   "up DIR",
		Short: "Run one real node for one application, with its data in a folder",
		Long: `Up creates a cluster of one node in a new or empty folder, and runs it. Later runs start
it again with its data. It stays in the foreground, as 'node run' does.

The first run needs two places, and later runs remember both:

  cloakroom up cloakroom-data --share-file /mnt/keys/share --backup-to /mnt/backups

It writes the share, the secret that unlocks the data and the backups, to a new file
outside both, and the cluster's fingerprint beside it. Keep copies of the two files on
another machine. If the folder is lost, the same command creates no new cluster beside
the backups, and prints the command that restores them. The folder holds:

  app.token       does all that an application needs, within the budget ` + AppBudget + `
  operator.token  for status, health, nodes and join-token
  access.token    for principals
  auditor.token   for audit and for changes to the schema
  node.yaml       the configuration; data/ is the node's own folder

--backup-to saves a backup every few minutes if something has changed, and also after
an undo and before the node stops. It keeps the audit log too, and saves an erasure
within seconds. The first run and a restore wait up to 20 seconds for their first backup
before they print "ready".

--safe is on for a new node. An existing or restored one keeps what it had, unless you
name the flag. An erasure by app.token then takes effect only after seven days, and
app.token has budgets for erasures and changes. The node also deletes the oldest files
of its audit log once the log takes an eighth of the free disk space.

--memory-only founds a node that writes no person to its folder, as recovery.mode: none.
Each start then loads the people from the newest backup in --backup-to, and starts empty
if there are no backups. If further nodes have joined, this one loads the people for all.
docs/start/memory-only.md says what a stop loses.

--advertise opens the node's three ports to other machines, all under TLS. A further
node then needs only its own host name and a token from 'join-token create':

  cloakroom up cloakroom-data --advertise n2.example.org --join-token-file join.token

docs/start/one-node.md shows a backup and a restore.`,
		Args: cli.WantArgs(1, "want the folder for the node's data, such as ./cloakroom-data"),
		RunE: func(c *cobra.Command, args []string) error {
			f.line = newCommandLine(args[0], c.Flags())
			return daemon.NotifyFailure(dialer, runUp(c.Context(), env, dialer, args[0], f))
		},
	}
	f.define(c)
	return c
}

// define gives c the flags of up.
func (f *upFlags) define(c *cobra.Command) {
	c.Flags().StringVar(&f.listen, "listen", "", "address of the API; the first run saves it, and the node also uses the next two ports, on 127.0.0.1 unless you give --advertise (default "+connect.DefaultAddress+")")
	c.Flags().StringVar(&f.browserListen, "browser-listen", "", "address for browsers with a grant, as browser.listen; applies to this run only (default none)")
	c.Flags().StringVar(&f.memoryLock, "memory-lock", "", "auto, required or off, as memory.lock; the first run saves it (default auto)")
	c.Flags().StringVar(&f.schema, "schema", "", "YAML or JSON file with the fields, applied at each start as 'schema sync' does")
	c.Flags().StringVar(&f.share, "share-file", "", "file with the share, outside the folder and the backups; the first run writes it; saved for later runs")
	c.Flags().StringArrayVar(&f.shareCommands, "share-command", nil, "program, with its arguments, that prints the share, so that the node does not read --share-file; once for each share")
	c.Flags().StringVar(&f.advertise, "advertise", "", "DNS name or IP address at which other machines reach this node; saved for later runs")
	c.Flags().StringSliceVar(&f.apiNames, "api-name", nil, "DNS name that covers all nodes, for the API's certificate and for joining; saved as api.names")
	c.Flags().StringVar(&f.joinToken, "join-token-file", "", "join a cluster with the token in this file, - for standard input, instead of creating one")
	c.Flags().StringVar(&f.name, "name", "", "name of a new node (default n1, or after the host of --advertise for a node that joins)")
	c.Flags().StringArrayVar(&f.restore, "restore", nil, "make the node from this backup, or the newest in this folder; needs the share; may be given several times")
	c.Flags().StringVar(&f.cluster, "cluster", "", "with --restore: fingerprint of the cluster that must have signed the backup (default: the one beside --share-file)")
	c.Flags().BoolVar(&f.accept, "accept-unknown-erasures", false, "let a restored node serve, although it lacks the erasures and the new people from after its backup")
	c.Flags().StringVar(&f.before, "before", "", "with --restore: take the people from the newest backup before this time; later erasures still apply")
	c.Flags().BoolVar(&f.revokeOld, "revoke-old-tokens", true, "with --restore: end the tokens of the lost folder, app.token too, and give their principals the new ones")
	c.Flags().BoolVar(&f.oldWiped, "old-disks-wiped", false, "with --restore: "+backupcmd.OldDisksUsage)
	c.Flags().BoolVar(&f.expireOld, "expire-old-backups", true, "with --restore: let the backups in --backup-to from before the restore be deleted at their maximum age")
	c.Flags().BoolVar(&f.initOnce, "init-once", true, "refuse to create a cluster if --backup-to has backups with people, as after the loss of a disk")
	c.Flags().BoolVar(&f.settings.Safe, "safe", true, "delay erasures by app.token, limit its erasures and changes, and limit the audit log's size; an existing node keeps what it has, unless you name this flag")
	c.Flags().BoolVar(&f.settings.MemoryOnly, "memory-only", false, "found a node that writes no person to its folder, and loads the newest backup at each start; saved for later runs")
	c.Flags().StringVar(&f.settings.BackupTo, "backup-to", "", "folder on another disk, or s3://BUCKET/PREFIX/, for backups; none turns backups off; saved for later runs")
	c.Flags().StringVar(&f.settings.Every, "backup-every", "", "how often to look for changes to back up; saved for later runs (default "+defaultBackupEvery+")")
	c.Flags().StringVar(&f.settings.MaxAge, "backup-max-age", "", "how long backups are kept; saved for later runs (default "+backupcmd.DefaultMaxAge+")")
}

func runUp(ctx context.Context, env *cli.Env, dialer *connect.Dialer, dir string, f upFlags) error {
	if !env.KeepDumpable {
		if err := daemon.Reexec(); err != nil { // first, because it starts the program again
			return err
		}
	}
	f.advertise = strings.ToLower(f.advertise)
	if err := f.check(); err != nil {
		return err
	}
	config, err := newUpConfig(f.nodeName(), cmp.Or(f.listen, connect.DefaultAddress), cmp.Or(f.memoryLock, "auto"))
	if err != nil {
		return cli.UsageError(err)
	}
	if f.settings.MemoryOnly {
		config = append(config, memoryOnlyConfig...)
	}
	schema, err := nodecmd.ReadSchema(env, f.schema)
	if err != nil {
		return err
	}
	if err := f.checkDecisions(dir); err != nil {
		return err
	}
	if isFilePath(f.share) {
		if f.share, err = filepath.Abs(f.share); err != nil { // later runs may start in another folder
			return err
		}
	}
	f.settings.ShareFile = f.share
	folder, err := openUpFolder(dir)
	if err != nil {
		return err
	}
	defer folder.Close()
	saved, err := f.savedSettings(env, folder)
	if err != nil {
		return err
	}
	r := &runner{env: env, dialer: dialer, flags: f, schema: schema, settings: saved, backupsWereOff: saved.BackupTo == noBackups,
		joined: f.joinToken != "" || folder.HasJoined()}
	r.job.settings = &r.settings
	if err := r.prepare(ctx, config); err != nil {
		return err
	}
	return r.run(ctx)
}

// savedSettings returns the settings of the folder's node, and refuses flags that do not fit them. It first completes an
// interrupted first run, and makes --safe follow the folder unless the user has named that flag.
func (f *upFlags) savedSettings(env *cli.Env, folder *upFolder) (settings, error) {
	if len(f.restore) == 0 && f.joinToken == "" {
		if err := folder.resumeFounding(f.share); err != nil {
			return settings{}, err
		}
	}
	saved, err := folder.readSettings()
	if err != nil {
		return settings{}, err
	}
	if err := saved.checkMissing(f.settings); err != nil {
		return settings{}, err
	}
	founded, err := folder.Founded()
	if err != nil {
		return settings{}, cli.UsageError(err)
	}
	if !founded {
		saved = settings{folder: folder} // those of an interrupted attempt do not count
	}
	if !founded && f.joinToken != "" && !f.line.names("safe") {
		saved.AppLimited = true // the cluster keeps its grants, also if this folder gets the tokens later
	}
	if !f.line.names("safe") && (founded || len(f.restore) > 0) {
		f.settings.Safe = saved.Safe // a restore takes it from the backup
	}
	if saved.Safe && !f.settings.Safe {
		backupcmd.Warner(env)("--safe=false lifts no limit that is set already: `cloakroom principals update` and audit.keep in " + configFile + " do")
	}
	if founded && f.settings.MemoryOnly && !saved.MemoryOnly {
		if err := checkMemoryOnly(folder); err != nil {
			return settings{}, cli.UsageError(err)
		}
	}
	return saved, nil
}

// exists reports whether there may be a file at path.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// check refuses malformed hosts, and flags that contradict each other.
func (f upFlags) check() error {
	invalid := func(host string) bool { return !nodefile.ValidHost(strings.ToLower(host)) }
	local := []string{"127.0.0.1", "::1", "localhost"}
	revokes := f.revokeOld && f.line.names("revoke-old-tokens")
	expires := f.expireOld && f.line.names("expire-old-backups")
	switch listen, _, _ := net.SplitHostPort(f.listen); {
	case f.advertise != "" && invalid(f.advertise):
		return cli.Usagef("--advertise: want this machine's DNS name or IP address, without a port; --listen chooses the ports")
	case slices.ContainsFunc(f.apiNames, invalid):
		return cli.Usagef("--api-name: want a DNS name or an IP address, without a port")
	case f.advertise != "" && slices.Contains(local, listen) && !slices.Contains(local, f.advertise):
		return cli.Usagef("--advertise: other machines cannot reach --listen %s: leave that out, or give it the host 0.0.0.0", f.listen)
	case strings.HasSuffix(f.share, "/"):
		return cli.Usagef("--share-file: want the path of a file, such as %sshare", f.share)
	case f.before != "" && len(f.restore) == 0:
		return cli.Usagef("--before: name the backups with --restore")
	case (revokes || f.oldWiped || expires) && len(f.restore) == 0:
		return cli.Usagef("--revoke-old-tokens, --old-disks-wiped and --expire-old-backups belong to --restore; after a restore, `cloakroom health` names a command for each")
	case f.settings.MemoryOnly && len(f.restore) > 0:
		return cli.Usagef("--memory-only and --restore: a restored node keeps the mode of its backup, so leave out the first; " +
			"a node that still has its folder loads the newest backup without the second")
	case f.joinToken != "" && (len(f.restore) > 0 || f.schema != ""):
		return cli.Usagef("a node that joins gets its data and its schema from the cluster: leave out --restore and --schema")
	}
	return nil
}

// prepareUpFolder makes a node with the configuration file config, or saves the addresses of an existing one.
// If it founds a cluster, it returns a field for the banner's example.
func prepareUpFolder(ctx context.Context, env *cli.Env, job *backupJob, config []byte, schema *nodecmd.Schema, f upFlags) (*bannerField, error) {
	folder := job.settings.folder
	founded, err := folder.Founded()
	if err == nil {
		config, err = f.withAddresses(folder.Config(), config)
	}
	switch {
	case err != nil:
		return nil, cli.UsageError(err)
	case len(f.restore) > 0:
		return nil, restoreStandalone(ctx, env, job, config, f)
	case founded:
		return nil, f.saveAddresses(env, folder.Config())
	case f.accept || f.cluster != "":
		return nil, cli.Usagef("%s holds no node yet: name its backup with --restore", folder.dir)
	case f.joinToken != "" && f.advertise == "":
		return nil, cli.Usagef("--join-token-file: name the host at which the other nodes reach this one, with --advertise")
	case f.joinToken != "":
		return nil, joinStandalone(ctx, env, folder, config, f.joinToken)
	}
	return foundStandalone(env, job.settings, config, schema, f.share)
}

// adjust lets the flags override the configuration file for one run.
func (f upFlags) adjust(env *cli.Env, file *nodefile.File) error {
	for _, o := range []struct{ flag, given, key, saved string }{{"--listen", f.listen, "api.listen", file.API.Listen},
		{"--browser-listen", f.browserListen, "browser.listen", file.Browser.Listen}, {"--memory-lock", f.memoryLock, "memory.lock", file.Memory.Lock}} {
		if o.given != "" && o.given != o.saved {
			fmt.Fprintf(env.Err, "%s applies to this run only. To keep it, set %s in %s.\n", o.flag, o.key, file.Path)
		}
	}
	file.Memory.Lock = cmp.Or(f.memoryLock, file.Memory.Lock)
	if f.listen != "" {
		if err := file.ListenAt(f.listen); err != nil {
			return cli.Usagef("--listen: %w", err)
		}
	}
	if f.browserListen != "" {
		if err := file.ListenForBrowsersAt(f.browserListen); err != nil {
			return cli.Usagef("--browser-listen: %w", err)
		}
	}
	return nil
}

// standaloneConfig describes a new node, and checks that it can run on this machine.
func standaloneConfig(env *cli.Env, folder *upFolder, config []byte) (cfg node.InitConfig, err error) {
	file, err := tryConfig(folder.Config(), config)
	if err != nil {
		return cfg, err
	}
	if cfg, err = nodecmd.InitConfig(env, file); err != nil {
		return cfg, err
	}
	if err := cfg.Memory.CheckLock(); err != nil {
		return cfg, fmt.Errorf("%w; on a machine without swap, add --memory-lock off", err)
	}
	return cfg, nil
}

// joinStandalone fills the folder with a new member of the join token's cluster. It tries until ctx ends.
func joinStandalone(ctx context.Context, env *cli.Env, folder *upFolder, config []byte, tokenFile string) error {
	if _, err := standaloneConfig(env, folder, config); err != nil { // before the token is spent
		return err
	}
	file, err := nodefile.Parse(folder.Config(), config)
	if err != nil {
		return err
	}
	cfg, err := daemon.JoinConfig(env, file, slog.New(slog.NewTextHandler(env.Err, &slog.HandlerOptions{Level: slog.LevelWarn})), tokenFile)
	if err != nil {
		return err
	}
	if err := folder.Join(ctx, config, cfg); err != nil {
		return daemon.JoinError(err)
	}
	return nil
}

// newClusterShards is the number of shards in a new cluster of `up`. Such a cluster usually stays small. With few
// shards, more writes share an fsync.
const newClusterShards = 4

// foundStandalone founds the cluster, and returns its first field for the banner's example. The share goes to a new file at share.
func foundStandalone(env *cli.Env, s *settings, config []byte, schema *nodecmd.Schema, share string) (*bannerField, error) {
	if err := s.checkNewShare(share); err != nil {
		return nil, err
	}
	if s.savesBackups() && !isBucket(s.BackupTo) {
		if err := checkDurable(s.BackupTo, s.folder.dir); err != nil {
			return nil, cli.Usagef("--backup-to: %w", err)
		}
	}
	cfg, err := standaloneConfig(env, s.folder, config)
	if err != nil {
		return nil, err
	}
	first := node.DevConfig(nil) // only for the default schema, which every new cluster gets
	if err := schema.DeclareIn(&first); err != nil {
		return nil, err
	}
	cfg.Schema = first.Schema
	cfg.Shards = newClusterShards
	cfg.UnsafeApp = !s.Safe
	s.AppLimited = s.Safe
	s.ShareFile = share
	if err = s.folder.Found(config, cfg, *s); errors.Is(err, cloakroom.ErrSchema) {
		err = cli.UsageError(err)
	}
	return &bannerField{Name: cfg.Schema[0].Name, Type: string(cfg.Schema[0].Type)}, err
}

// finishUp applies the schema when the node is ready, and then prints the banner.
func finishUp(ctx context.Context, env *cli.Env, dialer *connect.Dialer, s *daemon.Running, banner banner, schema *nodecmd.Schema) error {
	if s.File.API.TLS == "internal" {
		pem, err := s.Node.Authority()
		if err != nil {
			return err
		}
		if dialer.CACert, err = banner.Folder.SaveCA(pem); err != nil {
			return err
		}
		banner.CACert = dialer.CACert
	}
	banner.API, banner.Operator = s.APIURL, connect.LocalAddress(s.File.Operator.Listen)
	if _, unused := s.Node.AppToken(); unused {
		_ = os.Remove(banner.Folder.Token("app")) // if it stays, the banner warns of it
	}
	banner.NoApp = !exists(banner.Folder.Token("app"))
	banner.Stale = banner.Folder.staleTokens(s.Node)
	banner.Joined = s.File.Cluster.Advertise != "" && banner.NoApp && !exists(banner.Folder.Token("access")) && banner.ShareInFolder == "" && banner.UnknownSince.IsZero()
	banner.Browser, banner.Fingerprint = s.BrowserURL, s.Node.ClusterFingerprint()
	if schema != nil {
		dialer.Addr, dialer.TokenFile, dialer.Fingerprint = banner.API, banner.Folder.Token("auditor"), ""
		server, err := dialer.API()
		if err != nil {
			return fmt.Errorf("--schema needs %s: %w", dialer.TokenFile, err)
		}
		defer server.Close()
		if err := schemacmd.Sync(ctx, server, schema.File, env.Err); errors.Is(err, cloakroom.ErrApproval) {
			fmt.Fprintf(env.Err, "warning: %s is not applied: %v\n", schema.Path, err) // the approver needs a running node
		} else if why := banner.Stale["auditor"]; err != nil && why != "" {
			return cli.WithHint(fmt.Errorf("%s: %w", schema.Path, err), why)
		} else if err != nil {
			return fmt.Errorf("%s: %w", schema.Path, err)
		}
	}
	_, _ = fmt.Fprint(env.Out, banner.Text()) // the node keeps serving if standard output is closed
	return nil
}
