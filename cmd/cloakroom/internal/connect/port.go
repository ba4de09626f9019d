package connect

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"
)

// portKind is the kind of port that a command's --addr names.
type portKind string

const (
	apiPort           portKind = ""         // the API port, for services
	operatorPort      portKind = "operator" // the operator port of a node
	operatorOrDevPort portKind = "either"   // the operator port, or the API port of `cloakroom dev`
)

// portAnnotation is the key under which the flag --addr stores its portKind.
const portAnnotation = "port"

// withPortKind records the kind of port that the --addr of c names, and returns c.
func withPortKind(c *cobra.Command, kind portKind) *cobra.Command {
	if err := c.PersistentFlags().SetAnnotation("addr", portAnnotation, []string{string(kind)}); err != nil {
		panic("connect: the command has no --addr")
	}
	return c
}

// defaultOperator is the default address of a local node's operator port.
const defaultOperator = "127.0.0.1:8201"

// UseOperatorPort gives c and its subcommands an --addr that names the operator port.
func UseOperatorPort(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), defaultOperator),
		"address of the operator listener (CLOAKROOM_OPERATOR_ADDR)")
	return withPortKind(c, operatorPort)
}

// UseOperatorOrDevPort is UseOperatorPort for commands that `cloakroom dev` also answers.
func UseOperatorOrDevPort(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), os.Getenv("CLOAKROOM_ADDR"), defaultOperator),
		"address of the operator listener, or of dev (CLOAKROOM_OPERATOR_ADDR, CLOAKROOM_ADDR)")
	return withPortKind(c, operatorOrDevPort)
}
