package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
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

// ValidArgs requires one argument for each function, which must accept it. want is the error message.
func ValidArgs(want string, valid ...func(string) bool) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if !slices.EqualFunc(valid, args, func(valid func(string) bool, arg string) bool { return valid(arg) }) {
			return errors.New(want)
		}
		return nil
	}
}

// WantNodeName is the message for a missing or invalid node name. A name must be checked before it
// becomes part of a URL path.
const WantNodeName = "want the name of a node, as `nodes list` shows it"
