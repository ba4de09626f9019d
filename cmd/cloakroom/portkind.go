package main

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

// portKindOf returns the kind of port that the --addr of c names.
func portKindOf(c *cobra.Command) portKind {
	if note := c.Flags().Lookup("addr").Annotations[portAnnotation]; len(note) > 0 {
		return portKind(note[0])
	}
	return apiPort
}

// defaultOperator is the default address of a local node's operator port.
const defaultOperator = "127.0.0.1:8201"

// useOperatorPort gives c and its subcommands an --addr that names the operator port.
func useOperatorPort(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), defaultOperator),
		"address of the operator listener (CLOAKROOM_OPERATOR_ADDR)")
	return withPortKind(c, operatorPort)
}

// useOperatorOrDevPort is useOperatorPort for commands that `cloakroom dev` also answers.
func useOperatorOrDevPort(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), os.Getenv("CLOAKROOM_ADDR"), defaultOperator),
		"address of the operator listener, or of dev (CLOAKROOM_OPERATOR_ADDR, CLOAKROOM_ADDR)")
	return withPortKind(c, operatorOrDevPort)
}
