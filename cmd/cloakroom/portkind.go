package main

import (
	"cmp"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// portKind is the kind of port that a command's --addr names.
type portKind string

const (
	apiPort           portKind = ""         // the API port, for services
	operatorPort      portKind = "operator" // the operator port of a node
	operatorOrDevPort portKind = "either"   // the operator port, or the API port of `cloakroom dev`
)

// portAnnotation is the key under which the flag --addr stores its portKind.
const portAnnotation = "door"

// withPortKind records the kind of port that the --addr of c names, and returns c.
func withPortKind(c *cobra.Command, d portKind) *cobra.Command {
	if err := c.PersistentFlags().SetAnnotation("addr", portAnnotation, []string{string(d)}); err != nil {
		panic("main: a command without --addr has no door")
	}
	return c
}

// portKindOf returns the kind of port that the --addr of c names.
func portKindOf(c *cobra.Command) portKind {
	if note := c.Flags().Lookup("addr").Annotations[portAnnotation]; len(note) > 0 {
		return portKind(note[0])
	}
	return apiPort
}

// unreachableHint returns advice for a server that does not answer.
func (d portKind) unreachableHint(e *client.UnreachableError) string {
	if !e.NothingSent() {
		return "The request got no answer. If it was a change, it may or may not have been done. Check the current state, if necessary at another node (--addr). If this happens again, check the port: by default the API uses 8200 and the operator listener 8201."
	}
	hint := "Is the server running there? Check it with `systemctl status cloakroom` on that machine, or name another address: --addr or CLOAKROOM_ADDR."
	if d != apiPort {
		hint = "Is the node running there? Check it with `systemctl status cloakroom` on that machine, or name the operator listener of another node: --addr or CLOAKROOM_OPERATOR_ADDR."
	}
	if d == apiPort && isLoopback(e.Host) {
		hint += " To try Cloakroom without a cluster, start `cloakroom dev`."
	}
	if d == operatorOrDevPort && isLoopback(e.Host) {
		hint += " A `cloakroom dev` answers this command, too: --addr http://" + defaultAddr
	}
	return cmp.Or(d.portHint(e.Host), hint)
}

// portHint returns advice for an address without a port, or "" if the address needs none.
func (d portKind) portHint(host string) string {
	if _, _, err := net.SplitHostPort(host); err == nil || strings.HasPrefix(host, "unix:") {
		return ""
	}
	port := "8200"
	if d != apiPort {
		port = "8201"
	}
	return "The address has no port, so the standard web port was tried. A node's default port is " +
		port + ": --addr " + net.JoinHostPort(strings.Trim(host, "[]"), port)
}
