package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// controlCommands returns the commands that control a running dev process. socket is the
// value of --control.
func controlCommands(env *cli.Env, dialer *connect.Dialer, socket *string) []*cobra.Command {
	kill := &cobra.Command{
		Use:   "kill NUMBER",
		Short: "Kill a node of a running dev process",
		Long: `Kill ends a node of the dev process like a crash: the node stops answering without
notice, and its memory is wiped. The others elect new leaders in under 2 s (median
1.2 s) and continue.

Kill refuses with exit code 3 if a shard would lose the majority of its replicas,
because data that is only in memory cannot be recovered. --force kills it anyway.`,
		Args: oneNode,
	}
	force := kill.Flags().Bool("force", false, "kill it even if that loses data")
	kill.RunE = func(c *cobra.Command, args []string) error {
		return runControl(c.Context(), env, dialer, *socket, controlRequest{Command: "kill", Force: *force}, args[0])
	}
	restart := &cobra.Command{
		Use:   "restart NUMBER",
		Short: "Restart a killed node of a running dev process",
		Long: `Restart starts a killed node again, with the same name and addresses. Its memory is
gone, so it joins again and copies everything from the others. Restart returns when
every shard tolerates the loss of a node again.`,
		Args: oneNode,
		RunE: func(c *cobra.Command, args []string) error {
			return runControl(c.Context(), env, dialer, *socket, controlRequest{Command: "restart"}, args[0])
		},
	}
	for _, c := range []*cobra.Command{kill, restart} {
		c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
			var short interface{ GetSpecifiedShortnames() string } // pflag's error for an unknown short flag
			if errors.As(err, &short) && short.GetSpecifiedShortnames() != "" {
				return errNumber // a negative number, such as -1, looks like a short flag
			}
			return err
		})
	}
	kill.ValidArgsFunction, restart.ValidArgsFunction = completeNodes(env, dialer, socket, alive), completeNodes(env, dialer, socket, dead)
	list := env.JSONFlag(&cobra.Command{
		Use:   "list",
		Short: "List the nodes of a running dev process",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			last, err := call(c.Context(), env, dialer, *socket, controlRequest{Command: "list"})
			if err != nil {
				return err
			}
			return printNodes(env, last.Nodes)
		},
	})
	return []*cobra.Command{kill, restart, list}
}

// completeNodes returns a shell completion for the numbers of the nodes in the given state.
func completeNodes(env *cli.Env, dialer *connect.Dialer, socket *string, state slotState) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) (numbers []string, _ cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		last, err := call(c.Context(), env, dialer, *socket, controlRequest{Command: "list"})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		for _, n := range last.Nodes {
			if n.State == string(state) {
				numbers = append(numbers, strconv.Itoa(n.Node))
			}
		}
		return numbers, cobra.ShellCompDirectiveNoFileComp
	}
}

var errNumber = errors.New("want the number of a node, 1 for the first; dev list shows them")

func oneNode(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return errNumber
	}
	return nil
}

func runControl(ctx context.Context, env *cli.Env, dialer *connect.Dialer, socket string, req controlRequest, number string) error {
	var err error
	if req.Node, err = strconv.Atoi(number); err != nil || req.Node < 1 {
		return cli.UsageError(errNumber)
	}
	last, err := call(ctx, env, dialer, socket, req)
	if err != nil {
		return err
	}
	fmt.Fprintln(env.Out, cli.Printable(last.Text))
	return nil
}

func printNodes(env *cli.Env, nodes []nodeInfo) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]nodeInfo{"nodes": nodes})
	}
	rows := [][]string{{"node", "state", "address", "cluster port", "leads"}}
	for _, n := range nodes {
		rows = append(rows, []string{strconv.Itoa(n.Node), n.State, n.URL, n.Cluster, fmt.Sprintf("%d groups", n.Leads)})
	}
	return cli.PrintTable(env.Out, rows)
}

// call sends a request to the dev process at the socket path, and returns the last response.
// An empty path is derived from --addr.
func call(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string, req controlRequest) (controlResponse, error) {
	if path == "" {
		var err error
		if path, err = findControlSocket(dialer.Addr); err != nil {
			return controlResponse{}, err
		}
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if err != nil {
		return controlResponse{}, noDev(path, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })() // ends the wait below
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		return controlResponse{}, fmt.Errorf("ask the dev process: %w", err)
	}
	show := progressbar.New(env.Err, "groups whole")
	defer show(0, 0)
	for lines := json.NewDecoder(conn); ; {
		var r controlResponse
		if err := lines.Decode(&r); err != nil {
			if ctx.Err() != nil {
				return controlResponse{}, context.Cause(ctx)
			}
			return controlResponse{}, errors.New("the dev process ended before it answered")
		}
		switch {
		case !r.Done:
			show(r.Ready, r.Of)
		case r.Code != 0:
			return controlResponse{}, cli.WithCode(r.Code, errors.New(r.Text))
		default:
			return r, nil
		}
	}
}

// findControlSocket returns the socket path of the dev process whose first node is at addr.
func findControlSocket(addr string) (string, error) {
	if base, err := url.Parse(addr); err == nil && base.Host != "" {
		addr = base.Host
	}
	path, err := controlPath(addr)
	if err != nil {
		return "", cli.UsageError(err)
	}
	if err := checkPrivateFolder(filepath.Dir(path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return path, nil
}

// errNoDev means that no dev process listens on the control socket.
var errNoDev = cli.WithHint(errors.New("no dev process is listening"),
	"Is it running, with more than one node? Start it with `cloakroom dev --nodes 3`. If its first node is not at that port, name its address with --addr, or the socket with --control.")

func noDev(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w at %s", errNoDev, path)
	}
	return fmt.Errorf("ask the dev process: %s", strings.TrimPrefix(err.Error(), "dial unix "))
}
