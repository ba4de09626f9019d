package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
)

var update = flag.Bool("update", false, "write docs/reference/commands.md")

const referenceHead = "# All commands\n\n" +
	"Generated from the code (`go test ./cmd/cloakroom -run TestReference -update`): do not edit it here.\n\n" +
	"`cloakroom COMMAND --help` describes a command and its flags. The exit codes are 0 (done), 1 (failed, or the\n" +
	"outcome is unknown), 2 (wrong usage) and 3 (not now: try again later).\n\n" +
	"The program `cloakroom-node` is `cloakroom node run` on its own, and takes the same flags.\n"

// reference returns the text of docs/reference/commands.md.
func reference(t *testing.T, root *cobra.Command) string {
	var page strings.Builder
	page.WriteString(referenceHead)
	unlisted := slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool { return c.Hidden })
	for _, group := range helpGroups {
		fmt.Fprintf(&page, "\n## %s\n\n| command | what it does |\n|---|---|\n", group.title)
		for name := range strings.FieldsSeq(group.commands) {
			i := slices.IndexFunc(unlisted, func(c *cobra.Command) bool { return c.Name() == name })
			if i < 0 {
				t.Fatalf("there is no command %s", name)
			}
			writeRows(&page, unlisted[i])
			unlisted = slices.Delete(unlisted, i, i+1)
		}
	}
	for _, c := range unlisted {
		t.Errorf("add the command %s to helpGroups", c.Name())
	}
	return page.String()
}

// writeRows writes a table row for c, unless c only groups other commands, and for each subcommand.
func writeRows(page *strings.Builder, c *cobra.Command) {
	if c.Annotations["group"] == "" {
		usage := strings.TrimPrefix(c.Parent().CommandPath()+" "+c.Use, "cloakroom ")
		fmt.Fprintf(page, "| `%s` | %s |\n", strings.ReplaceAll(usage, "|", `\|`), c.Short)
	}
	for _, sub := range c.Commands() {
		writeRows(page, sub)
	}
}

func TestReference(t *testing.T) {
	const path = "../../docs/reference/commands.md"
	want := reference(t, newRoot(new(cli.Env), new(connect.Dialer)))
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("docs/reference/commands.md is stale (%v): go test ./cmd/cloakroom -run TestReference -update", err)
	}
}
