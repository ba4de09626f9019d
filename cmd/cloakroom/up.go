package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/cloakroom/internal/standalone"
	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/node"
)

// upFlags are the flags of up.
type upFlags struct{ listen, browserListen, memoryLock, schema, share string }

func (a *app) up() *cobra.Command {
	var f upFlags
	c := &cobra.Command{
		Use:   "up DIR",
		Short: "Run one real node for one application, with its data in a folder",
		Long: `Up founds a cluster of one node in a new or empty folder, and runs it. Later runs
start it again with its data. It stays in the foreground, as 'node run' does.

  app.token       does all that an application needs, within the budget ` + standalone.AppBudget + `
  operator.token  for health, nodes and join-token
  access.token    for principals
  auditor.token   for audit and for changes to the schema
  share           unlocks the data at each start
  node.yaml       the configuration; data/ is the node's own folder

Anybody who can read the folder can read all data, until you move the share away.
docs/start/one-node.md shows that, a backup, and how to grow to three nodes.`,
		Args: wantArgs(1, "want the folder for the node's data, such as ./cloakroom-data"),
		RunE: func(c *cobra.Command, args []string) error { return a.notifyFailure(a.runUp(c.Context(), args[0], f)) },
	}
	c.Flags().StringVar(&f.listen, "listen", "", "address of the API; the first run saves it, and also takes the two ports after it (default "+defaultAddr+")")
	c.Flags().StringVar(&f.browserListen, "browser-listen", "", "address for browsers with a grant, as browser.listen; it holds for this run (default none)")
	c.Flags().StringVar(&f.memoryLock, "memory-lock", "", "auto, required or off, as memory.lock; the first run saves it (default auto)")
	c.Flags().StringVar(&f.schema, "schema", "", "YAML or JSON file with the fields, applied at each start as 'schema sync' does")
	c.Flags().StringVar(&f.share, "share-file", "", "the share, if you have moved it out of the folder")
	return c
}

func (a *app) runUp(ctx context.Context, dir string, f upFlags) error {
	if !a.keepDumpable {
		if err := reexecWithoutPreemption(); err != nil { // first, because it starts the program again
			return err
		}
	}
	config, err := standalone.NewConfig(cmp.Or(f.listen, defaultAddr), cmp.Or(f.memoryLock, "auto"))
	if err != nil {
		return usage(err)
	}
	schema, err := a.readStartSchema(f.schema)
	if err != nil {
		return err
	}
	folder, err := standalone.Open(dir)
	if err != nil {
		return err
	}
	defer folder.Close() //nolint:errcheck // it was only read
	banner := standalone.Banner{Folder: folder, Program: os.Args[0]}
	switch founded, err := folder.Founded(); {
	case err != nil:
		return usage(err)
	case !founded && f.share != "":
		return usagef("--share-file: %s holds no node yet, and a new one gets a new share", dir)
	case !founded:
		if banner.Example, err = a.foundStandalone(folder, config, schema); err != nil {
			return err
		}
	}
	run := runFlags{config: folder.Config()}
	if _, err := os.Stat(folder.Share()); !errors.Is(err, fs.ErrNotExist) {
		banner.HasShare, f.share = true, cmp.Or(f.share, folder.Share())
	}
	if f.share != "" {
		run.shares = []string{f.share}
	}
	run.adjust = func(file *nodefile.File) error {
		if f.share == "" {
			fmt.Fprintf(a.err, "The folder has no share. Unless other nodes have the keys, this one waits for: cloakroom unseal --addr %s\n", localAddress(file.Operator.Listen))
		}
		return f.adjust(file)
	}
	run.ready = func(ctx context.Context, h *daemon) error { return a.finishUp(ctx, h, banner, schema) }
	return a.runNode(ctx, run)
}

// adjust lets the flags override the configuration file for one run.
func (f upFlags) adjust(file *nodefile.File) error {
	file.Memory.Lock = cmp.Or(f.memoryLock, file.Memory.Lock)
	if f.listen != "" {
		if err := file.ListenAt(f.listen); err != nil {
			return usagef("--listen: %w", err)
		}
	}
	if f.browserListen != "" {
		if err := file.ListenForBrowsersAt(f.browserListen); err != nil {
			return usagef("--browser-listen: %w", err)
		}
	}
	return nil
}

// foundStandalone founds the cluster, and returns its first field for the banner's example. It tries
// the ports first, so that it never saves an address that is in use.
func (a *app) foundStandalone(folder *standalone.Folder, config []byte, schema *startSchema) (*standalone.Field, error) {
	file, err := nodefile.Parse(folder.Config(), config)
	if err != nil {
		return nil, usage(err)
	}
	listeners, err := openListeners(file)
	if err != nil {
		return nil, fmt.Errorf("%w (up takes three ports in a row: name another first one with --listen)", errors.Unwrap(err))
	}
	listeners.close()
	cfg, err := a.initConfig(&initFlags{printing: true}, file)
	if err != nil {
		return nil, err
	}
	if err := cfg.Memory.CheckLock(); err != nil {
		return nil, fmt.Errorf("%w; on a machine without swap, add --memory-lock off", err)
	}
	first := node.DevConfig(nil) // only for the default schema, which every new cluster gets
	if err := schema.declareIn(&first); err != nil {
		return nil, err
	}
	cfg.Schema = first.Schema
	if err = folder.Found(config, cfg); errors.Is(err, cloakroom.ErrSchema) {
		err = usage(err)
	}
	return &standalone.Field{Name: cfg.Schema[0].Name, Type: string(cfg.Schema[0].Type)}, err
}

// finishUp applies the schema when the node is ready, and then prints the banner.
func (a *app) finishUp(ctx context.Context, h *daemon, banner standalone.Banner, schema *startSchema) error {
	if h.file.API.TLS == "internal" {
		pem, err := h.node.Authority()
		if err != nil {
			return err
		}
		if a.caCert, err = banner.Folder.SaveCA(pem); err != nil {
			return err
		}
		banner.CACert = a.caCert
	}
	banner.API, banner.Operator = h.localURL(), localAddress(h.file.Operator.Listen)
	banner.Browser = h.browserURL()
	if schema != nil {
		a.addr, a.tokenFile, a.fingerprint = banner.API, banner.Folder.Token("auditor"), ""
		server, err := a.client()
		if err != nil {
			return fmt.Errorf("--schema needs %s: %w", a.tokenFile, err)
		}
		defer server.Close()
		if err := syncAndReport(ctx, server, schema.file, a.err); err != nil {
			return fmt.Errorf("%s: %w", schema.path, err)
		}
	}
	_, _ = fmt.Fprint(a.out, banner.Text()) // the node keeps serving if standard output is closed
	return nil
}
