package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/internal/wholefile"
)

// manCommand returns the command that writes the manual pages. Cobra's own generator would add two modules.
func manCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:    "man FOLDER",
		Short:  "Write the manual pages into a folder",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			return manTree(root, args[0])
		},
	}
}

func manTree(c *cobra.Command, folder string) error {
	path := filepath.Join(folder, strings.ReplaceAll(c.CommandPath(), " ", "-")+".1")
	var page bytes.Buffer
	manPage(&page, c)
	if err := wholefile.Replace(path, 0o644, page.Bytes()); err != nil {
		return err
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "completion" {
			if err := manTree(sub, folder); err != nil {
				return err
			}
		}
	}
	return nil
}

func manPage(w io.Writer, c *cobra.Command) {
	name := strings.ReplaceAll(c.CommandPath(), " ", "-")
	text := c.Long
	if text == "" {
		text = c.Short + "."
	}
	fmt.Fprintf(w, ".TH %s 1 \"\" \"Cloakroom\"\n.SH NAME\n%s \\- %s\n.SH SYNOPSIS\n%s\n.SH DESCRIPTION\n.nf\n%s\n.fi\n",
		strings.ToUpper(roff(name)), roff(name), roff(c.Short), roff(c.UseLine()), roff(text))
	manFlags(w, "OPTIONS", c.NonInheritedFlags().FlagUsages())
	manFlags(w, "OPTIONS OF ALL COMMANDS", c.InheritedFlags().FlagUsages())
	if c.HasAvailableSubCommands() {
		fmt.Fprint(w, ".SH COMMANDS\n")
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(w, ".TP\n.B %s\n%s\n", roff(sub.Name()), roff(sub.Short))
			}
		}
	}
}

func manFlags(w io.Writer, title, usages string) {
	if usages != "" {
		fmt.Fprintf(w, ".SH %s\n.nf\n%s.fi\n", title, roff(usages))
	}
}

// roff escapes the characters that roff would interpret.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}
