package cli

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cloakroom/internal/dates"
)

// isPathFlag reports whether a flag names a file or folder on this machine.
func isPathFlag(name string) bool {
	return strings.HasSuffix(name, "-file") ||
		slices.Contains([]string{"out", "ca-out", "cacert", "config", "control", "heads", "keys", "rejects", "schema"}, name)
}

// NormalizeArguments expands the ~ that a shell leaves in --flag=~/x and in variables. It also
// trims the spaces in lists such as --field "email, phone".
func NormalizeArguments(c *cobra.Command, args []string) {
	for i := range args {
		args[i] = expandHome(args[i])
	}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		list, isList := f.Value.(pflag.SliceValue)
		switch {
		case isList && isPathFlag(f.Name):
			_ = list.Replace(normalizeList(list.GetSlice(), expandHome)) // Replace accepts any text
		case f.Value.Type() == "stringSlice":
			_ = list.Replace(normalizeList(list.GetSlice(), strings.TrimSpace))
		case f.Value.Type() == "string" && isPathFlag(f.Name):
			_ = f.Value.Set(expandHome(f.Value.String()))
		}
	})
}

// normalizeList applies normalize to each item, and drops the empty item after a trailing comma.
func normalizeList(items []string, normalize func(string) string) []string {
	for i := range items {
		items[i] = normalize(items[i])
	}
	if last := len(items) - 1; last > 0 && items[last] == "" {
		return items[:last]
	}
	return items
}

// expandHome replaces ~ and ~name at the start of a path, unless a file has that name.
func expandHome(path string) string {
	first, _, _ := strings.Cut(path, "/")
	if !strings.HasPrefix(first, "~") {
		return path
	}
	if _, err := os.Lstat(first); err == nil {
		return path
	}
	if home, err := os.UserHomeDir(); err == nil && first == "~" {
		return home + path[1:]
	}
	if u, err := user.Lookup(first[1:]); err == nil {
		return u.HomeDir + path[len(first):]
	}
	return path
}

// AcceptDays makes the duration flags of c and its subcommands accept days, weeks and years.
func AcceptDays(c *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" {
				f.Value = durationValue{f.Value}
			}
			if f.DefValue == "0s" {
				f.DefValue = "0" // for a custom flag type, the help omits "0" but prints "0s"
			}
		})
	}
	for _, sub := range c.Commands() {
		AcceptDays(sub)
	}
}

type durationValue struct{ pflag.Value }

// Set reads the text with [dates.ParseDuration].
func (v durationValue) Set(text string) error {
	d, err := dates.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// ExplainFlagError replaces the error of a flag's parser with a description of the valid values.
func ExplainFlagError(_ *cobra.Command, err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	flag, want := invalid.GetFlag(), invalid.Unwrap().Error()
	switch kind := flag.Value.Type(); {
	case strings.HasPrefix(want, "want "):
	case kind == "bool":
		want = "want no value, or true or false"
	case strings.Contains(kind, "int"):
		want = "want a whole number"
	case strings.HasPrefix(kind, "float"):
		want = "want a number"
	case strings.HasPrefix(want, "parse error"):
		want = "a quote is misplaced: want a list such as a,b"
	}
	return fmt.Errorf("invalid argument %q for %q flag: %s", invalid.GetValue(), "--"+flag.Name, want)
}

// Group makes c a parent of commands. An unknown subcommand is an error, so that a script does not
// mistake the help text for a result.
func Group(c *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{"group": "yes"}
	c.SuggestionsMinimumDistance = 2
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		err := unknownCommand(c, args[0])
		if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			return fmt.Errorf("%w: did you mean %s?", err, strings.Join(near, " or "))
		}
		return err
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(commands...)
	return c
}

func unknownCommand(c *cobra.Command, name string) error {
	return fmt.Errorf("unknown command %q for %q", name, c.CommandPath())
}

// HintUnknown gives advice for subcommands that people expect of a [Group], but that it lacks. hints has the advice
// by their names. They remain unknown commands.
func HintUnknown(group *cobra.Command, hints map[string]string) *cobra.Command {
	refuse := group.Args
	hasHint := func(args []string) bool { return len(args) > 0 && hints[args[0]] != "" }
	group.Args = func(c *cobra.Command, args []string) error {
		if hasHint(args) {
			return WithHint(unknownCommand(c, args[0]), hints[args[0]]) // without a similar name, which would mislead
		}
		return refuse(c, args)
	}
	// Cobra parses the flags first, and would blame --json in `node list --json`.
	group.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		args := c.Flags().Args()
		if c == group && hasHint(args) {
			return group.Args(c, args)
		}
		return ExplainFlagError(c, err)
	})
	return group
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
