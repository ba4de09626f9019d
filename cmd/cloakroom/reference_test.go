package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cloakroom/internal/test/golden"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

const referenceHead = "# All commands\n\n" +
	"Generated from the code (`go test ./cmd/cloakroom -run TestReference -update`): do not edit it here.\n\n" +
	"Each group has a summary, and then what `cloakroom COMMAND --help` prints.\n" +
	"The exit codes are 0 (done), 1 (failed, or the\n" +
	"outcome is unknown), 2 (wrong usage) and 3 (not now: try again later).\n\n" +
	"The program `cloakroom-node` is `cloakroom node run` on its own, and takes the same flags.\n"

// reference returns the text of docs/reference/commands.md.
func reference(t *testing.T, root *cobra.Command) string {
	var page strings.Builder
	page.WriteString(referenceHead)
	fmt.Fprintf(&page, "\nAll commands take these flags:\n\n```text\n%s```\n", root.PersistentFlags().FlagUsagesWrapped(100))
	unlisted := slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool { return c.Hidden })
	for _, group := range helpGroups {
		fmt.Fprintf(&page, "\n## %s\n\n| command | what it does |\n|---|---|\n", group.title)
		var help strings.Builder
		for name := range strings.FieldsSeq(group.commands) {
			i := slices.IndexFunc(unlisted, func(c *cobra.Command) bool { return c.Name() == name })
			if i < 0 {
				t.Fatalf("there is no command %s", name)
			}
			writeRows(&page, &help, unlisted[i])
			unlisted = slices.Delete(unlisted, i, i+1)
		}
		page.WriteString(help.String())
	}
	for _, c := range unlisted {
		t.Errorf("add the command %s to helpGroups", c.Name())
	}
	return page.String()
}

// writeRows writes a table row and the help of c, unless c only groups other commands, and for each subcommand.
func writeRows(page, help *strings.Builder, c *cobra.Command) {
	if c.Annotations["group"] == "" {
		usage := strings.TrimPrefix(c.Parent().CommandPath()+" "+c.Use, "cloakroom ")
		fmt.Fprintf(page, "| `%s` | %s |\n", strings.ReplaceAll(usage, "|", `\|`), c.Short)
		flags := commandFlags(c) // before UseLine, which sees inherited flags only once cobra has merged them
		text := c.UseLine() + "\n\n" + cmp.Or(c.Long, c.Short) + "\n\n" + flags.FlagUsagesWrapped(100)
		fmt.Fprintf(help, "\n### %s\n\n```text\n%s\n```\n", strings.TrimPrefix(c.CommandPath(), "cloakroom "), strings.TrimSpace(text))
	}
	for _, sub := range c.Commands() {
		writeRows(page, help, sub)
	}
}

// commandFlags returns the flags of c and those that it inherits, except the flags that all commands take.
func commandFlags(c *cobra.Command) *pflag.FlagSet {
	flags := pflag.NewFlagSet(c.Name(), pflag.ContinueOnError)
	flags.AddFlagSet(c.LocalFlags())
	c.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		fromRoot := c.Root().PersistentFlags().Lookup(f.Name) == f
		if !fromRoot {
			flags.AddFlag(f)
		}
	})
	return flags
}

func TestReferenceListsInheritedFlags(t *testing.T) {
	page := reference(t, newRoot(new(cli.Env), new(connect.Dialer)))
	_, rest, _ := strings.Cut(page, "### gateway run\n")
	section, _, _ := strings.Cut(rest, "\n#")
	if !strings.Contains(section, "--config string") || strings.Contains(section, "--cacert") {
		t.Errorf("want --config, and no flag that all commands take:\n%s", section)
	}
}

func TestReference(t *testing.T) {
	const path = "../../docs/reference/commands.md"
	for _, variable := range os.Environ() { // they are the defaults of flags
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CLOAKROOM_") {
			t.Setenv(name, "")
		}
	}
	golden.Check(t, path, []byte(reference(t, newRoot(new(cli.Env), new(connect.Dialer)))))
}
