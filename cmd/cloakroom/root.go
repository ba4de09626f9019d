package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// app is what all commands share: the streams and the flags of the root.
type app struct {
	streams
	begun bool // flags and arguments were understood; a command is running
	// interrupted is closed by the first Ctrl-C.
	interrupted <-chan struct{}

	addr, tokenFile, caCert string
	door                    door   // to which addr leads
	fingerprint             string // of the server
	purpose                 string // of a write
	timeout                 time.Duration
	json                    bool
	hasBar                  bool   // the command shows its progress itself
	control                 string // socket of a dev process

	log     atomic.Pointer[slog.Logger] // of `node run`
	onlyLog bool                        // a program reads standard error, so the last error goes to log too

	keepDumpable bool // dev leaves the process as it is; for tests, which share it
}

const defaultAddr = "127.0.0.1:8200"

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "cloakroom",
		Short: "Keep personal data apart, under pseudonyms",
		Long: `Cloakroom takes personal data and hands out a random UUID, the pseudonym.
Everything else stores the pseudonym; only Cloakroom turns it back.

To try it out:

  cloakroom dev

Exit codes: 0 done, 1 failed or the outcome is unknown, 2 wrong usage, 3 not now
(try again later).`,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRun: func(c *cobra.Command, _ []string) {
			a.begun = true
			a.addr, a.door = c.Flags().Lookup("addr").Value.String(), doorOf(c) // that of the command, if it has one of its own
		},
	}
	flags := root.PersistentFlags()
	flags.StringVar(&a.addr, "addr", cmp.Or(os.Getenv("CLOAKROOM_ADDR"), defaultAddr), "address of the server (CLOAKROOM_ADDR)")
	flags.StringVar(&a.fingerprint, "fingerprint", os.Getenv("CLOAKROOM_FINGERPRINT"), "fingerprint of the node or of its cluster, for the first contact (CLOAKROOM_FINGERPRINT)")
	flags.StringVar(&a.tokenFile, "token-file", os.Getenv("CLOAKROOM_TOKEN_FILE"), "file with the token, - for standard input (CLOAKROOM_TOKEN_FILE)")
	flags.Lookup("token-file").DefValue = "" // some put the token there, and help would show it
	flags.StringVar(&a.caCert, "cacert", os.Getenv("CLOAKROOM_CACERT"), "file with the CA certificate to trust, PEM (CLOAKROOM_CACERT)")
	flags.DurationVar(&a.timeout, "timeout", 30*time.Second, "time limit for one request, including retries")
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .Annotations.group)}}", 1))
	root.AddCommand(a.dev(), a.purposeFlag(a.deposit()), a.resolve(), a.get(), a.erase(), a.events(), a.purposeFlag(a.importCommand()), a.exportCommand(),
		a.node(), a.unseal(), a.recoverCommand(), a.nodes(), a.joinToken(), a.principals(), a.approvals(), a.domains(), a.settings(), a.audit(), a.canaries(), a.health(), a.status(), a.shards(), a.schema(), a.version(), a.man(root))
	root.AddCommand(a.rightsCommands()...)
	return root
}

// group makes a command that only holds others. Given a name that none of them
// has it fails: a script must not take its help for an answer.
func group(c *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{"group": "yes"}
	c.SuggestionsMinimumDistance = 2
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
		if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			text += ": did you mean " + strings.Join(near, " or ") + "?"
		}
		return errors.New(text)
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(commands...)
	return c
}

// jsonFlag gives a command --json.
func (a *app) jsonFlag(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&a.json, "json", false, "print JSON")
	return c
}

// purposeFlag gives a command that writes --purpose.
func (a *app) purposeFlag(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&a.purpose, "purpose", "", "what the values are for, if your grant lists purposes")
	return c
}

// client returns a client made from the flags.
func (a *app) client() (*client.Client, error) {
	cfg := client.Config{Addr: a.addr, CACert: a.caCert, Purpose: a.purpose, Timeout: a.timeout, Total: a.timeout}
	if isTerminal(a.err) && !a.hasBar {
		var once sync.Once // per command, however many requests it sends
		cfg.Slow = func() { once.Do(func() { fmt.Fprintln(a.err, "No answer yet: waiting for a leader…") }) }
	}
	if a.tokenFile != "" {
		token, err := a.readToken()
		if err != nil {
			return nil, err
		}
		cfg.Token = token
	}
	if err := a.pinFrontDoor(&cfg); err != nil {
		return nil, err
	}
	server, err := client.New(cfg)
	if err != nil {
		return nil, usage(err)
	}
	return server, nil
}

func (a *app) readToken() (client.Token, error) {
	if a.tokenFile != "-" {
		token, err := client.ReadToken(a.tokenFile)
		if errors.Is(err, fs.ErrNotExist) {
			return token, errors.New("read token: there is no such file; want the name of the file that holds the token")
		}
		return token, err
	}
	text, err := io.ReadAll(io.LimitReader(a.typed(), 8<<10))
	if err != nil {
		return client.Token{}, fmt.Errorf("read token from standard input: %w", err)
	}
	return client.NewToken(text)
}

// input returns the content of a file, or of standard input for "-" and "".
// what says what is expected, for whoever sits in front of a terminal.
func (a *app) input(path, what string) ([]byte, error) {
	r, err := a.open(path, what)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	const limit = 1 << 20
	text, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && len(text) > limit {
		err = fmt.Errorf("more than %d bytes", limit)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	return text, nil
}

// open opens what input reads. What was given for a path is in no error: it may be
// the secret, or the values, that should be in the file.
func (a *app) open(path, what string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
			return nil, fmt.Errorf("read %s: there is no such file; want the name of a file, - for standard input", what)
		}
		var named *fs.PathError
		if errors.As(err, &named) {
			err = named.Err
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", what, err)
		}
		return f, nil
	}
	if a.tokenFile == "-" {
		return nil, usagef("standard input can't be both the token and the %s: put the token into a file", what)
	}
	if isTerminal(a.in) {
		fmt.Fprintf(a.err, "Reading %s from standard input; end with Ctrl-D.\n", what)
	}
	return io.NopCloser(a.typed()), nil
}

var errInterrupted = errors.New("interrupted")

// typed is standard input. In front of a terminal the first Ctrl-C ends a read.
func (a *app) typed() io.Reader {
	if !isTerminal(a.in) {
		return a.in
	}
	return &typing{a.in, a.interrupted}
}

// typing is what somebody types.
type typing struct {
	in          io.Reader
	interrupted <-chan struct{}
}

// Read reads on a goroutine of its own, which after Ctrl-C ends with the process.
func (t *typing) Read(p []byte) (int, error) {
	type end struct {
		n   int
		err error
	}
	own, ended := make([]byte, len(p)), make(chan end, 1)
	go func() {
		n, err := t.in.Read(own)
		ended <- end{n, err}
	}()
	select {
	case e := <-ended:
		copy(p, own[:e.n])
		clear(own)
		return e.n, e.err
	case <-t.interrupted:
		return 0, errInterrupted
	}
}

// attended reports whether somebody sits in front of the command.
func (a *app) attended() bool { return isTerminal(a.in) && isTerminal(a.err) }

// agrees asks that person.
func (a *app) agrees(question string) bool {
	fmt.Fprintf(a.err, "%s Type yes: ", question)
	var answer string
	fmt.Fscanln(a.typed(), &answer)
	return answer == "yes"
}

// isTerminal reports whether a stream is a terminal, or at least a device.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
