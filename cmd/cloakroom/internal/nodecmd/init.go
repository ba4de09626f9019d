package nodecmd

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// initFlags are the flags of node init.
type initFlags struct {
	config, out, schema    string
	operator, auditor      string
	custodians, access     []string
	shares, threshold      int
	singlePerson, printing bool
	tar, dualControl       bool
	ifNotExists            bool
}

func initCommand(env *cli.Env) *cobra.Command {
	var f initFlags
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster: its first node's folder, the shares and the first tokens",
		Long: `Init creates a new cluster and the folder of its first node, which --config describes.
It also makes the tokens of the first roles and splits the recovery secret into shares.
A custodian is a person who keeps one share. After all nodes have stopped, it takes
--threshold shares to start the cluster again. After init, start the node with
'cloakroom node run'.

Choose these keys in the file first: afterwards cluster.shards and cluster.replication
are fixed, cluster.handover_window can only be lowered, and recovery.mode can only
change to continuous.

Each share and each token is encrypted to one person (age, age-encryption.org):

  cloakroom node init --config n1.yaml --threshold 2 --out init/ \
    --custodian age1… --custodian age1… --custodian age1… \
    --access age1… --access age1… --operator age1… --auditor age1…

A custodian decrypts a share with 'age -d -i KEY FILE' and passes it to 'cloakroom
unseal'. --operator, --access (twice) and --auditor name the recipients of the
tokens operator, access-1, access-2 and auditor. Each role needs a different person,
and the cluster starts with the setting access.dual_control on. With
--dual-control=false, a token without a recipient goes to a custodian, who can then
act as two people.

For a trial, one person can hold every role; status then shows that:

  cloakroom node init --config n1.yaml --single-person --print-secrets --out init/

In a container, --tar takes the place of --out. It writes the files to standard
output, and the report to standard error. Run it with exec, never as the container's
own command, whose output is logged:

  mkdir init && kubectl exec cloakroom-0 -- cloakroom node init … --tar | tar -xf - -C init`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if f.singlePerson && !c.Flags().Changed("dual-control") {
				f.dualControl = false
			}
			return runInit(env, &f)
		},
	}
	flags := c.Flags()
	flags.StringArrayVar(&f.custodians, "custodian", nil, "age recipient of a share; once for each custodian")
	flags.IntVar(&f.threshold, "threshold", 0, "number of shares needed to unseal, at least 2; a majority if not given")
	flags.StringVar(&f.out, "out", "", "new folder for the encrypted files, or with --print-secrets for files in clear")
	flags.BoolVar(&f.tar, "tar", false, "write the files to standard output as a tar archive, instead of into --out")
	flags.StringVar(&f.operator, "operator", "", "age recipient of the operator's token")
	flags.StringArrayVar(&f.access, "access", nil, "age recipient of an access token; give it twice")
	flags.StringVar(&f.auditor, "auditor", "", "age recipient of the auditor's token")
	flags.StringVar(&f.schema, "schema", "", "file with the initial fields, in JSON as for 'schema apply', or in a .yaml file as for 'schema sync'; display_name, email and others if not given")
	flags.BoolVar(&f.singlePerson, "single-person", false, "one person may do everything, without a second approval")
	flags.BoolVar(&f.dualControl, "dual-control", true, "refuse one recipient for two roles, and turn access.dual_control on; off with --single-person")
	flags.BoolVar(&f.printing, "print-secrets", false, "print shares and tokens in clear instead, or with --out write them into files")
	flags.IntVar(&f.shares, "shares", 0, "how many shares to print; 3 if not given, 1 for a single person")
	flags.BoolVar(&f.ifNotExists, "if-not-exists", false, "succeed without a change if an earlier init with the same number of shares has finished; needs --out")
	return env.JSONFlag(daemon.ConfigFlag(c, &f.config))
}

func runInit(env *cli.Env, f *initFlags) error {
	file, err := daemon.ReadConfigAndWarn(env, f.config)
	if err != nil {
		return err
	}
	if f.ifNotExists {
		if f.out == "" {
			return cli.Usagef("--if-not-exists needs --out, because shares and tokens are never shown again")
		}
		if lacking, err := node.CheckFolder(file.Node.Data, file.Node.Name); err != nil {
			return cli.UsageError(err)
		} else if lacking == nil {
			return reportEarlierInit(env, f, file.Node.Data)
		}
	}
	cfg, err := initConfig(env, f, file)
	if err != nil {
		return err
	}
	daemon.WarnOfFilter(env.Err, cfg.Memory.CheckFilter())
	cli.SurviveBrokenPipes()
	made, err := node.Init(cfg)
	if err != nil {
		return cli.UsageError(err)
	}
	defer made.Close()
	if shared := cfg.SharedRoles(); len(shared) > 0 {
		fmt.Fprintf(env.Err, "Warning: one person gets two roles that should check each other: %s. See \"One person, one role\" in docs/operate/keys.md.\n", strings.Join(shared, "; "))
	}
	report := newInitReport(made)
	if f.out != "" {
		report.Out = f.out
	}
	if (f.out != "" || f.tar) && f.printing {
		if err := deliver(env, f, report.intoFiles()); err != nil {
			return fmt.Errorf("%w (the cluster is not usable without these: remove %s and found it again)", err, file.Node.Data)
		}
	}
	out := env.Out
	if f.tar {
		out = env.Err
	}
	if env.JSON {
		err = cli.PrintJSON(out, report.json())
	} else {
		err = report.print(out, f.config)
	}
	switch {
	case err != nil && len(report.Shares) > 0:
		return fmt.Errorf("the shares and tokens were not printed: %w (the cluster is not usable without these: remove %s and found it again)", err, file.Node.Data)
	case err != nil:
		return fmt.Errorf("the cluster is founded and its files are written, but the report is not: %w", err)
	}
	return nil
}

// reportEarlierInit succeeds if the node in folder is the result of a finished init with these flags.
func reportEarlierInit(env *cli.Env, f *initFlags, folder string) error {
	cfg := node.InitConfig{Folder: folder, Custodians: f.custodians, Shares: f.shares, Threshold: f.threshold, SinglePerson: f.singlePerson}
	cfg.Settings.DualControl = f.dualControl
	clearFiles := ""
	if f.printing {
		clearFiles = f.out
	}
	made, err := node.CheckInit(cfg, clearFiles)
	if err != nil {
		return cli.Usagef("%s holds a node, but %v", folder, err)
	}
	if shares, _ := fs.Glob(os.DirFS(f.out), "*share*"); len(shares) < made.Count {
		fmt.Fprintf(env.Err, "Note: %s has %d of the %d shares. Make sure that their holders have the others.\n", f.out, len(shares), made.Count)
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, newInitReport(made).json())
	}
	_, err = fmt.Fprintf(env.Out, "cluster %s\nfingerprint %s\n\nThe cluster is founded already, and nothing was changed.\n", made.Cluster, made.Fingerprint)
	return err
}

// deliver writes the files to standard output with --tar, and otherwise into --out.
func deliver(env *cli.Env, f *initFlags, files []node.Delivery) error {
	if f.tar {
		return writeTar(env.Out, files)
	}
	return writeDeliveries(f.out, files)
}

// InitConfig returns the configuration with which the node in file founds a cluster. The caller stores the secrets.
func InitConfig(env *cli.Env, file *nodefile.File) (node.InitConfig, error) {
	return initConfig(env, &initFlags{printing: true}, file)
}

// initConfig builds the configuration of `node init` from the flags. The error lists every invalid flag.
func initConfig(env *cli.Env, f *initFlags, file *nodefile.File) (node.InitConfig, error) {
	cfg := node.InitConfig{
		Folder: file.Node.Data, Name: file.Node.Name, Shards: file.Cluster.Shards,
		Custodians: f.custodians, Shares: f.shares, Threshold: f.threshold, SinglePerson: f.singlePerson,
		Operator: f.operator, Access: f.access, Auditor: f.auditor, KeepDumpable: env.KeepDumpable,
	}
	var faults []error
	cfg.Memory.Limit = 1 << 20
	if file.Memory.Lock == "off" && cfg.Memory.CheckLock() != nil {
		// Shares live longer than any node's keys. So init ignores "memory.lock: off" unless locking
		// is impossible.
		var run node.Config
		faults = append(faults, run.LimitMemory("off", cfg.Memory.Limit))
		cfg.Memory = run.Memory
	}
	cfg.Settings.DualControl = f.dualControl
	cfg.Settings.Replication = file.Cluster.Replication
	cfg.Settings.RecoveryMode = file.Recovery.Mode
	cfg.Settings.DeadAfterSec = uint32(file.Cluster.DeadAfter.Seconds())
	cfg.Settings.ReadReplicas = file.Cluster.ReadReplicas
	cfg.Settings.HandoverSec = uint32(file.Cluster.HandoverWindow.Seconds())
	switch {
	case len(f.custodians) == 0 && !f.printing:
		faults = append(faults, errors.New("nobody would have the shares: name the custodians with --custodian, or say --print-secrets"))
	case len(f.custodians) > 0 && f.printing:
		faults = append(faults, errors.New("--print-secrets and --custodian: shares go to one place or the other, not to both"))
	}
	if f.schema != "" {
		document, err := firstSchemaDocument(env, f.schema)
		if err == nil {
			cfg.Schema, err = node.ParseSchema(document)
		}
		faults = append(faults, err)
	}
	switch {
	case f.tar && f.out != "":
		faults = append(faults, errors.New("--tar and --out: choose one place for the files"))
	case f.tar && isDevice(cli.Unescaped(env.Out)):
		faults = append(faults, errors.New("--tar would lose the shares in a terminal: pipe it into tar, and use `kubectl exec` without -t or `docker compose exec -T`"))
	case f.out != "":
		faults = append(faults, checkEmpty(f.out))
	}
	if (f.out != "" || f.tar) && !f.printing {
		cfg.Deliver = func(_, _ string, files []node.Delivery) error { return deliver(env, f, files) }
	}
	if err := errors.Join(faults...); err != nil {
		return cfg, cli.UsageError(err)
	}
	return cfg, nil
}

// checkEmpty returns an error if the folder exists and is not empty, so that the files of two
// clusters cannot mix.
func checkEmpty(folder string) error {
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && len(entries) > 0 {
		err = errors.New("it is not empty: name a new folder, or if the cluster is founded already, start it with `cloakroom node run`")
	}
	if err != nil {
		return fmt.Errorf("--out %s: %w", folder, err)
	}
	return nil
}

// writeDeliveries writes all files or none, and syncs them to disk.
func writeDeliveries(folder string, files []node.Delivery) error {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return fmt.Errorf("make folder: %w", err)
	}
	for i, f := range files {
		if err := cli.WriteNew(filepath.Join(folder, f.Name), f.Data); err != nil {
			for _, written := range files[:i] {
				os.Remove(filepath.Join(folder, written.Name))
			}
			return err
		}
	}
	return nil
}

// initReport is the output of `node init`. It holds secrets as plain strings, because the process
// prints them and exits.
type initReport struct {
	Cluster, Fingerprint string
	Recovery             string // fingerprint of the shares
	Threshold, Count     int
	Shares               []string
	Tokens               map[string]string // by principal
	Out                  string
	Files                []node.Delivery
	clear                bool // Files are not encrypted
}

func newInitReport(made *node.Initialised) *initReport {
	r := &initReport{
		Cluster: made.Cluster, Fingerprint: made.Fingerprint, Recovery: made.Recovery,
		Threshold: made.Threshold, Count: made.Count, Tokens: map[string]string{}, Files: made.Files,
	}
	for _, s := range made.Shares {
		s.Use(func(b []byte) { r.Shares = append(r.Shares, strings.Clone(string(b))) })
	}
	for _, t := range made.Tokens {
		t.Token.Use(func(b []byte) { r.Tokens[t.Principal] = strings.Clone(string(b)) })
	}
	return r
}

// intoFiles moves the secrets into files of their own, so that the report does not show them.
func (r *initReport) intoFiles() []node.Delivery {
	add := func(name, who, what, secret string) {
		r.Files = append(r.Files, node.Delivery{Name: name, For: who, What: what, Data: []byte(secret + "\n")})
	}
	for i, share := range r.Shares {
		add(fmt.Sprintf("share-%d", i+1), "a custodian", "a share, to unseal the cluster with", share)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Tokens)) {
		add(name+".token", name, "the token of "+name, r.Tokens[name])
	}
	r.Shares, r.Tokens, r.clear = nil, nil, true
	return r.Files
}

// json returns the report for --json.
func (r *initReport) json() map[string]any {
	m := map[string]any{
		"cluster_id": r.Cluster, "fingerprint": r.Fingerprint, "recovery": r.Recovery, "threshold": r.Threshold,
	}
	if len(r.Shares) > 0 {
		m["shares"] = r.Shares
	}
	for name, token := range r.Tokens {
		m[strings.ReplaceAll(name, "-", "_")+"_token"] = token
	}
	files := []map[string]string{}
	for _, f := range r.Files {
		files = append(files, map[string]string{"file": filepath.Join(r.Out, f.Name), "for": f.For, "what": f.What})
	}
	if len(files) > 0 {
		m["files"] = files
	}
	return m
}

// print writes the report as text.
func (r *initReport) print(out io.Writer, config string) error {
	fmt.Fprintf(out, "cluster %s\nfingerprint %s\n", r.Cluster, r.Fingerprint)
	for i, s := range r.Shares {
		fmt.Fprintf(out, "share %d %s\n", i+1, s)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Tokens)) {
		fmt.Fprintf(out, "token %s %s\n", name, r.Tokens[name])
	}
	rows := [][]string{{"FILE", "FOR", "WHAT"}}
	for _, f := range r.Files {
		rows = append(rows, []string{filepath.Join(r.Out, f.Name), f.For, f.What})
	}
	if len(rows) > 1 {
		fmt.Fprintln(out)
		if err := cli.PrintTable(out, rows); err != nil {
			return err
		}
	}
	where := "Send each file to its recipient, then remove it here."
	if r.clear {
		where = "The files are in clear. Keep shares and tokens in different places: there is no other copy."
	}
	if len(r.Shares) > 0 {
		where = "Keep shares and tokens now, in different places: there is no other copy."
	}
	_, err := fmt.Fprintf(out, `
%s
Any %d of %d shares bring the cluster back after all nodes have stopped; with fewer,
everything is lost. The fingerprint is how this node is recognised at the first
contact. %s
`, where, r.Threshold, r.Count, startAdvice(config))
	return err
}

// startAdvice says how the node starts after `node init`.
func startAdvice(config string) string {
	if cli.InPod() {
		return "A node that runs with --wait, as in the chart's pods, now starts by itself."
	}
	return fmt.Sprintf(`Next, start the node, unless it already runs with --wait:

  systemctl enable --now cloakroom      # with the Debian package
  cloakroom node run --config %s      # without it`, cli.Printable(config))
}

// firstSchemaDocument reads the --schema of `node init`. It reads YAML like `schema sync`, and any other
// file like `schema apply`.
func firstSchemaDocument(env *cli.Env, path string) ([]byte, error) {
	if ext := strings.ToLower(filepath.Ext(path)); ext != ".yaml" && ext != ".yml" {
		return schemacmd.ReadJSON(env, path)
	}
	s, err := ReadSchema(env, path)
	if err != nil {
		return nil, err
	}
	plan, err := s.File.Merge(client.Schema{}, nil)
	return plan.Document, err
}

// isDevice reports whether stream is a character device, such as a terminal or /dev/null. An archive
// written there would be lost.
func isDevice(stream io.Writer) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// writeTar writes the files of `node init` as an archive.
func writeTar(out io.Writer, files []node.Delivery) error {
	archive := tar.NewWriter(out)
	now := time.Now().Truncate(time.Second) // archive/tar would round up, and tar warns of times in the future
	for _, f := range files {
		err := archive.WriteHeader(&tar.Header{Name: f.Name, Mode: 0o600, Size: int64(len(f.Data)), ModTime: now})
		if err == nil {
			_, err = archive.Write(f.Data)
		}
		if err != nil {
			return fmt.Errorf("write archive: %w", err)
		}
	}
	return archive.Close()
}
