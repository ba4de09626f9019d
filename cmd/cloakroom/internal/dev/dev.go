// Package dev runs a throw-away cluster in one process, for `cloakroom dev`. The nodes keep nothing on
// disk.
//
// The type cluster starts, kills and restarts the nodes. `dev kill`, `dev restart` and `dev list`
// reach it through a unix socket, and the demo shop calls it directly.
package dev

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/nodecmd"
	"cloakroom/cmd/cloakroom/internal/upcmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/people"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
)

// options are the flags of dev.
type options struct {
	listen, token, caOut, schema string
	browserListen, control       string
	memoryLock, memoryLimit      string
	nodes                        nodeCount
	people                       int
	peopleFrom                   string
	pseudonyms                   []cloakroom.Pseudonym // those of peopleFrom, sorted
	deposited                    int64                 // how many made-up people there are
	domains, budgets             []string
	tls, noTLS, watchStdin, ui   bool
	safe                         bool
	ceiling                      int
	hooks                        hooks
	resets                       <-chan struct{} // nil without watchStdin
}

// Flags that only builds with the tag dumptest have.
const (
	dumpTestKeys = "dump-test-keys"
	dumpTestLeak = "dump-test-leak"
)

// Command returns `dev` with its subcommands.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var opts options
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a throw-away cluster to try things out",
		Long: `Dev runs a node in this process, or several with --nodes, with nothing on disk:
when it ends, everything is gone. It declares display_name, email, phone,
birth_date, national_id and address, and prints a token that may do everything,
unlike any token of a real cluster. People can be found by part of display_name,
and by a whole email or phone. No field is unique. With --schema it declares
the fields of that file instead.

With --people-from it invents a person for each pseudonym and marker in a list,
a table or a plain SQL dump, so that a copy of your database shows names. They are
the same people at every start. They belong to the first --domain, except with --safe.

Nodes listen on --listen and the ports after it, and any of them answers any
request. Use dev kill and dev restart in another terminal to simulate a crash.

  2 nodes       both hold every value; the cluster survives no crash
  3 nodes       all hold every value; the cluster survives one crash
  4 or 5 nodes  three hold each value; a second crash may stop some shards

With --browser-listen the nodes also serve browsers, on that port and those after
it. The output then has a line "browser URL" for each node. On loopback they also
serve a demo shop, and the line "demo URL" has its address.

With --ui it serves the console on loopback, and the line "console URL" has its address.
Each node then has an operator listener, on the unix socket that a line "operator ADDR"
names. That listener refuses changes to nodes, keys, backups and settings.

A person has a different pseudonym in each --domain; deposit --issuer shows that.

A token given with --token can be seen by every user of this machine;
--token-file reads it from a file, and without either a random one is made.
CLOAKROOM_TOKEN_FILE counts as --token-file, unless you give --token.

A test starts dev with --listen 127.0.0.1:0 --watch-stdin and keeps a pipe to its
standard input open. The first two lines of output are "ready URL" and "token TOKEN".
The input line "reset" replaces the node by a new one with the same address and
token, and dev then prints "reset done". That needs one node, and no --control.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if opts.token != "" && !c.Flags().Changed("token-file") {
				dialer.TokenFile, env.TokenOnStdin = "", false
			}
			return run(c.Context(), env, dialer, &opts)
		},
	}
	c.PersistentFlags().StringVar(&opts.control, "control", os.Getenv("CLOAKROOM_CONTROL"), "unix socket that controls a dev process; derived from its first port if not given (CLOAKROOM_CONTROL)")
	flags := c.Flags()
	flags.StringVar(&opts.listen, "listen", connect.DefaultAddress, "address to listen on; port 0 takes any free one")
	flags.StringVar(&opts.browserListen, "browser-listen", "", "address on which to serve browsers; port 0 takes any free one; off if not given")
	flags.BoolVar(&opts.ui, "ui", false, "serve the console, on a free port of the loopback interface")
	opts.nodes = 1
	flags.Var(&opts.nodes, "nodes", fmt.Sprintf("number of nodes, 1 to %d", maxNodes))
	flags.StringVar(&opts.token, "token", "", "token of the cluster's only principal")
	flags.StringVar(&opts.schema, "schema", "", "YAML or JSON file with the fields to declare instead, as 'schema sync' reads it")
	flags.IntVar(&opts.people, "people", 0, "number of made-up people to deposit")
	flags.StringVar(&opts.peopleFrom, "people-from", "", "invent a person for each pseudonym in this list, table or plain SQL dump; - for standard input")
	flags.StringSliceVar(&opts.domains, "domain", nil, "pseudonymisation domain in addition to the default one; may be given several times")
	flags.BoolVar(&opts.tls, "tls", false, "serve TLS, with a certificate made for this run")
	flags.BoolVar(&opts.noTLS, "no-tls", false, "serve plain HTTP beyond loopback too, as in a container whose port only its host can reach")
	flags.StringArrayVar(&opts.budgets, "budget", nil, "how many distinct people the token may read in a window, such as 100/1m; can be repeated; no limit if not given")
	flags.BoolVar(&opts.safe, "safe", false, "give the token only the rights and budgets of app.token under 'up --safe', so that it cannot erase at once")
	flags.BoolVar(&opts.watchStdin, "watch-stdin", false, "stop when standard input closes, so that dev ends with the program that started it")
	flags.StringVar(&opts.caOut, "ca-out", "cloakroom-dev-ca.pem", "file to write the certificate of --tls to, for --cacert")
	flags.StringVar(&opts.memoryLock, "memory-lock", "auto", "auto, required or off: what to do when memory can't be locked")
	flags.StringVar(&opts.memoryLimit, "memory-limit", "4GiB", "size of the record memory of each node")
	flags.IntVar(&opts.ceiling, "bench-ceiling", 0, "answer everything with this many bytes and do nothing else")
	opts.hooks.flags(c)
	for _, name := range []string{"bench-ceiling", dumpTestKeys, dumpTestLeak} {
		_ = flags.MarkHidden(name) // the dump test's flags are missing in other builds
	}
	c.AddCommand(controlCommands(env, dialer, &opts.control)...)
	return c
}

// maxNodes limits the nodes of a dev process, because they share one machine's memory.
const maxNodes = 5

// nodeCount is the value of --nodes.
type nodeCount int

// Set implements pflag.Value. nodeConfig checks the range.
func (n *nodeCount) Set(text string) error {
	number, err := strconv.Atoi(text)
	if err != nil {
		return fmt.Errorf("want 1 to %d", maxNodes)
	}
	*n = nodeCount(number)
	return nil
}

// String implements pflag.Value.
func (n *nodeCount) String() string { return strconv.Itoa(int(*n)) }

// Type implements pflag.Value.
func (n *nodeCount) Type() string { return "int" }

func run(ctx context.Context, env *cli.Env, dialer *connect.Dialer, opts *options) error {
	cli.SurviveBrokenPipes()
	if !env.KeepDumpable {
		if err := daemon.Reexec(); err != nil {
			return err
		}
	}
	token, err := readOrDrawToken(env, dialer, opts)
	if err != nil {
		return err
	}
	schema, err := nodecmd.ReadSchema(env, opts.schema)
	if err != nil {
		return err
	}
	if opts.watchStdin {
		ctx, opts.resets = watchInput(ctx, env.In)
	}
	cfg, err := nodeConfig(env, opts, token)
	if err != nil {
		return cli.UsageError(err)
	}
	if err := schema.DeclareIn(&cfg); err != nil {
		return err
	}
	if err := opts.readPseudonyms(ctx, env, cfg.Memory.Limit); err != nil {
		return fmt.Errorf("--people-from: %w", err)
	}
	if err := relaxMemoryLock(env, &cfg, int(opts.nodes)); err != nil {
		return err
	}
	daemon.WarnOfFilter(env.Err, cfg.Memory.CheckFilter())
	nodes, err := newCluster(int(opts.nodes), opts.listen)
	if err != nil {
		return cli.UsageError(err)
	}
	if opts.tls {
		if cfg.TLS, err = newTLSConfig(opts.caOut, opts.listen, cmp.Or(opts.browserListen, opts.listen)); err != nil {
			return err
		}
	}
	if nodes.browsers, err = listenForBrowsers(opts.browserListen, int(opts.nodes), cfg.TLS); err != nil {
		return err
	}
	defer nodes.browsers.close()
	nodes.config, nodes.hooks = func() node.Config { return cfg }, &opts.hooks
	if opts.watchStdin && opts.nodes == 1 && opts.control == "" {
		listener, err := listen(ctx, opts.listen, 0)
		if err != nil {
			return err
		}
		nodes.port = shareListener(listener)
		defer nodes.port.close()
	}
	if err := nodes.start(ctx); err != nil {
		return errors.Join(err, nodes.close())
	}
	opts.hooks.watch(nodes)
	if err := serve(ctx, env, dialer, opts, nodes, token); err != nil {
		return errors.Join(err, nodes.close())
	}
	fmt.Fprintln(env.Err, "Stopping; everything in memory is wiped.")
	return nodes.close()
}

// serve starts the console, the demo, the browser ports and the control socket, deposits the sample people,
// and prints the addresses. It then blocks until ctx ends.
func serve(ctx context.Context, env *cli.Env, dialer *connect.Dialer, opts *options, nodes *cluster, token []byte) error {
	urlOf := func(addr string) string { return baseURL(addr, opts.tls) }
	consoleURL, demoURL := "", ""
	if opts.ui {
		ui, err := startConsole(env, opts, nodes, token, dialer.TokenFile)
		if err != nil {
			return err
		}
		defer ui.Close()
		consoleURL = ui.URL()
	}
	if nodes.browsers.onLoopback() {
		shop, err := startDemo(opts, nodes, token)
		if err != nil {
			return err
		}
		defer shop.close()
		demoURL = shop.url
	}
	for i, n := range nodes.runningNodes() {
		if err := nodes.browsers.nodeStarted(i, n); err != nil {
			return err
		}
	}
	if opts.nodes > 1 || opts.control != "" {
		control, err := startControl(nodes, urlOf, opts.control, nodes.slots[0].listen)
		if err != nil {
			return err
		}
		defer control.close()
	}
	list := nodes.list(urlOf)
	if err := addPeople(ctx, env, dialer, opts, list[0].URL, token); err != nil {
		return err
	}
	printAddresses(env, dialer, opts, list, token)
	for _, url := range nodes.browsers.urls() {
		fmt.Fprintf(env.Out, "browser %s\n", url)
	}
	if demoURL != "" {
		fmt.Fprintf(env.Out, "demo %s\n", demoURL)
	}
	if opts.ui {
		for _, s := range nodes.slots {
			fmt.Fprintf(env.Out, "operator unix:%s\n", s.socket)
		}
		fmt.Fprintf(env.Out, "console %s\n", consoleURL)
	}
	printHints(env, dialer, opts, list, token)
	noteUnlocked(env, nodes)
	if opts.ui {
		fmt.Fprintf(env.Out, "To see the nodes, the principals and who has read whom, open the console:\n\n  %s\n\n", consoleURL)
	}
	if demoURL != "" {
		fmt.Fprintf(env.Out, "To see it all in a browser, open the demo:\n\n  %s\n\n", demoURL)
	} else if opts.browserListen != "" {
		fmt.Fprint(env.Out, "There is no demo, because --browser-listen is not a loopback address.\n\n")
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-opts.resets:
		}
		if err := nodes.reset(ctx); err != nil {
			return err
		}
		if err := addPeople(ctx, env, dialer, opts, list[0].URL, token); err != nil {
			return err
		}
		fmt.Fprintln(env.Out, "reset done")
	}
}

// nodeConfig builds a node configuration from the flags. The error lists every invalid flag.
func nodeConfig(env *cli.Env, opts *options, token []byte) (node.Config, error) {
	cfg := node.DevConfig(token)
	cfg.KeepDumpable, cfg.Domains, cfg.Development = env.KeepDumpable, opts.domains, true
	for i, field := range cfg.Schema {
		switch field.Name {
		case "display_name":
			cfg.Schema[i].Search = "partial"
		case "email", "phone":
			cfg.Schema[i].Search = "exact"
		}
	}
	if opts.ceiling > 0 {
		answer := bytes.Repeat([]byte("x"), opts.ceiling)
		cfg.Fixed = func(string, string) []byte { return answer }
	}
	var faults []error
	limit, isSize := nodefile.ParseSize(opts.memoryLimit)
	if !isSize {
		faults = append(faults, errors.New("--memory-limit: want a size such as 512MiB or 4GiB"))
	}
	faults = append(faults, cfg.LimitMemory(opts.memoryLock, limit))
	if err := cfg.Principals[0].SetBudgets(opts.budgets); err != nil {
		faults = append(faults, fmt.Errorf("--budget: %w", err))
	}
	if opts.safe {
		faults = append(faults, upcmd.LimitLikeSafe(&cfg.Principals[0]))
	}
	if opts.tls && opts.noTLS {
		faults = append(faults, errors.New("--tls and --no-tls: choose one"))
	}
	if opts.nodes < 1 || opts.nodes > maxNodes {
		faults = append(faults, fmt.Errorf("--nodes: want 1 to %d", maxNodes))
	}
	if opts.ceiling < 0 {
		faults = append(faults, errors.New("--bench-ceiling is negative"))
	}
	if opts.peopleFrom != "" && opts.people > 0 || opts.peopleFrom == "-" && opts.watchStdin {
		faults = append(faults, errors.New("--people-from cannot be combined with --people, or share standard input with --watch-stdin"))
	}
	if opts.people < 0 {
		faults = append(faults, errors.New("--people is negative"))
	}
	faults = append(faults, opts.checkListen("--listen", opts.listen))
	if opts.browserListen != "" {
		faults = append(faults, opts.checkListen("--browser-listen", opts.browserListen))
	}
	return cfg, errors.Join(faults...)
}

// checkListen refuses an address that is not loopback, unless --tls or --no-tls is given.
func (opts *options) checkListen(flag, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%s: want HOST:PORT", flag)
	}
	if !opts.tls && !opts.noTLS && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return fmt.Errorf("%s: beyond the loopback interface, token and values would travel in clear: add --tls, or --no-tls in a container", flag)
	}
	return nil
}

// relaxMemoryLock turns memory locking off, with a warning, if the mode is "auto" and the lock
// limit is too low for the keys. It decides once for all nodes, so that restarted nodes behave alike.
func relaxMemoryLock(env *cli.Env, cfg *node.Config, nodes int) error {
	memory := cfg.Memory
	memory.Share = nodes
	tooLittle := memory.CheckLock()
	if tooLittle == nil || memory.Lock.String() != "auto" {
		return nil
	}
	fmt.Fprintf(env.Err, "cloakroom: warning: memory is not locked, so keys and values can be swapped out to disk.\n%v.\n\n", tooLittle)
	return cfg.LimitMemory("off", memory.Limit)
}

// noteUnlocked says so if the limit on locked memory is too low for the records.
func noteUnlocked(env *cli.Env, nodes *cluster) {
	var bytes int64
	for _, n := range nodes.runningNodes() {
		bytes += n.UnlockedRecords()
	}
	if bytes > 0 {
		fmt.Fprintf(env.Err, "Note: %s of the encrypted records are not locked in memory, because all nodes share one `ulimit -l`, "+
			"and keys and buffers come first.\n\n", cli.FormatBytes(bytes))
	}
}

// readOrDrawToken returns the bearer token from --token or --token-file, or else a random one.
func readOrDrawToken(env *cli.Env, dialer *connect.Dialer, opts *options) ([]byte, error) {
	switch {
	case opts.token != "" && dialer.TokenFile != "":
		return nil, cli.Usagef("give --token or --token-file, not both")
	case opts.token != "":
		if _, err := client.NewToken([]byte(opts.token)); err != nil {
			return nil, cli.Usagef("--token: %w", err)
		}
		return []byte(opts.token), nil
	case dialer.TokenFile != "":
		text, err := env.TokenText(dialer.TokenFile)
		if err == nil {
			_, err = client.NewToken(text)
		}
		return text, err
	}
	var random [24]byte
	if _, err := rand.Read(random[:]); err != nil {
		return nil, fmt.Errorf("draw token: %w", err)
	}
	return []byte(base64.RawURLEncoding.EncodeToString(random[:])), nil
}

func baseURL(addr string, tls bool) string {
	if tls {
		return "https://" + addr
	}
	return "http://" + connect.LocalAddress(addr) // clients send tokens in clear only to loopback
}

// printAddresses prints the lines that programs parse. Programs wait for the first, "ready URL".
func printAddresses(env *cli.Env, dialer *connect.Dialer, opts *options, nodes []nodeInfo, token []byte) {
	fmt.Fprintf(env.Out, "ready %s\n", nodes[0].URL)
	if dialer.TokenFile != "" {
		fmt.Fprintf(env.Out, "token in %s\n", dialer.TokenFile)
	} else {
		fmt.Fprintf(env.Out, "token %s\n", token)
	}
	if opts.tls {
		fmt.Fprintf(env.Out, "cacert %s\n", opts.caOut)
	}
	if opts.people > 0 || opts.peopleFrom != "" {
		fmt.Fprintf(env.Out, "people %d\n", opts.deposited)
	}
	for _, n := range nodes[1:] {
		fmt.Fprintf(env.Out, "node %d %s\n", n.Node, n.URL)
	}
}

// printHints prints example commands for a new user.
func printHints(env *cli.Env, dialer *connect.Dialer, opts *options, nodes []nodeInfo, token []byte) {
	url := nodes[0].URL
	bearer, cacert, data := string(token), "", `'{"fields":{"display_name":"Ada Lovelace"}}'`
	if dialer.TokenFile != "" {
		bearer = `'"$(cat ` + dialer.TokenFile + `)"'`
	}
	if opts.tls {
		cacert = " --cacert " + opts.caOut
	}
	path, words := "/v1/subjects", "love"
	if opts.people > 0 {
		generator, _ := people.New(people.Config{Seed: 1})
		path, data = "/v1/resolve", `'{"ids":["`+generator.ID(0).String()+`"],"fields":["display_name"],"partial":true}'`
		words = strings.ToLower(strings.Fields(generator.Person(0).DisplayName)[0])
	}
	curl := fmt.Sprintf("curl -sS%s -H 'Authorization: Bearer %s' -H 'Content-Type: application/json'", cacert, bearer)
	may := "everything"
	if opts.safe {
		may = "what an application may,"
	}
	fmt.Fprintf(env.Out, "\nThe token may do %s and nothing is kept: for trying out only. Begin with\n\n", may)
	if opts.schema != "" { // the user's schema may lack the fields of the examples
		fmt.Fprintf(env.Out, "  %s %s/v1/schema\n\n", curl, url)
	} else {
		fmt.Fprintf(env.Out, "  %s -d %s %s%s\n\nThen find people by part of their name:\n\n", curl, data, url, path)
		fmt.Fprintf(env.Out, `  %s -d '{"field":"display_name","contains":"%s","fields":["display_name"]}' %s/v1/search`+"\n\n", curl, words, url)
	}
	if len(nodes) > 2 {
		prefix := opts.commandPrefix(url)
		fmt.Fprintf(env.Out, "Every node answers. In another terminal, kill one and ask another; then bring it back:\n\n"+
			"  %s kill 2\n  %s restart 2\n\n", prefix, prefix)
	}
}

// commandPrefix returns the command line, up to "kill" or "restart", that reaches this dev
// process. url is the address of its first node.
func (opts *options) commandPrefix(url string) string {
	command := os.Args[0]
	switch {
	case opts.control != "":
		return command + " dev --control " + opts.control
	case url != baseURL(connect.DefaultAddress, false):
		return command + " --addr " + url + " dev"
	}
	return command + " dev"
}

// newTLSConfig makes a certificate for one run of dev and writes it to caOut, so
// that clients can trust it. The private key stays in memory.
func newTLSConfig(caOut string, listen ...string) (*tls.Config, error) {
	secure, err := daemon.SelfSigned("cloakroom dev", listen...)
	if err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificates[0].Certificate[0]})
	file, err := wholefile.Overwrite(caOut, 0o644)
	if err == nil {
		err = file.CommitWith(text)
	}
	if err != nil {
		return nil, fmt.Errorf("write certificate: %w (another place: --ca-out)", err)
	}
	return secure, nil
}
