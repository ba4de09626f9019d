package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
)

// Group makes c a parent of commands. An unknown subcommand is an error, so that a script does not
// mistake the help text for a result.
func Group(c *cobra.Command, commands ...*cobra.Command) *cobra.Command {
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

// JSONFlag adds --json to c.
func (env *Env) JSONFlag(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&env.JSON, "json", false, "print JSON")
	return c
}

// WantArgs is cobra.ExactArgs with want as the error message.
func WantArgs(n int, want string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != n {
			return errors.New(want)
		}
		return nil
	}
}

// CheckNodeName refuses an invalid node name before it becomes part of a URL path.
func CheckNodeName(name string) error {
	if !cloakroom.ValidName(name) {
		return ErrNodeName
	}
	return nil
}

// ErrNodeName is the error for a missing or invalid node name.
var ErrNodeName = errors.New("want the name of a node, as `nodes list` shows it")
