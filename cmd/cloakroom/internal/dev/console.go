package dev

import (
	"fmt"
	"path/filepath"
	"strings"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/privacycmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/console"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// startConsole gives every node an operator listener, on a unix socket beside the control socket, and
// starts the console on them. Call it before anything can kill or restart a node.
func startConsole(env *cli.Env, opts *options, nodes *cluster, token []byte, tokenFile string) (*console.Server, error) {
	bearer, err := client.NewToken(token)
	if err != nil {
		return nil, err
	}
	control, err := prepareControlPath(opts.control, nodes.slots[0].listen)
	if err == nil {
		control, err = filepath.Abs(control)
	}
	if err != nil {
		return nil, err
	}
	caCert, flags := "", ""
	if opts.tls {
		caCert, flags = opts.caOut, "--cacert "+cli.ShellQuote(opts.caOut)
	}
	var operators, apis []client.Config
	for _, s := range nodes.slots {
		s.socket = strings.TrimSuffix(control, ".sock") + "-" + s.name + ".sock"
		if err := serveOperators(s.node, s.socket); err != nil {
			return nil, err
		}
		operators = append(operators, client.Config{Addr: "unix:" + s.socket})
		apis = append(apis, client.Config{Addr: baseURL(s.listen, opts.tls), CACert: caCert})
	}
	return console.Start(console.Config{
		Tokens:      []console.TokenFile{{File: tokenFile, Token: bearer}},
		Operators:   operators,
		API:         func([]string) ([]client.Config, error) { return apis, nil },
		Flags:       flags,
		ReportPage:  privacycmd.WriteReportPage,
		Development: true,
		SignedIn: func(next string) {
			fmt.Fprintf(env.Err, "A page has signed in to the console. To open another: %s\n", next)
		},
	})
}

// serveOperators lets n serve operators on the socket at path. The node removes the socket when it ends.
func serveOperators(n *node.Node, path string) error {
	listener, err := daemon.ListenSocket(path)
	if err != nil {
		return fmt.Errorf("listen for operators: %w (another place: --control)", err)
	}
	return n.ServeOperators(listener)
}
