package clustercmd

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// suggestOperatorToken adds a hint to a denial if operator.token is in the folder of the denied token, as it is
// after `up`. It returns any other error unchanged, and never reads that file.
func suggestOperatorToken(err error, tokenFile string) error {
	const name = "operator.token"
	gaveOtherFile := tokenFile != "-" && filepath.Base(tokenFile) != name
	if !errors.Is(err, cloakroom.ErrDenied) || !gaveOtherFile {
		return err
	}
	path := filepath.Join(filepath.Dir(tokenFile), name)
	if _, statErr := os.Stat(path); statErr != nil {
		return err
	}
	return cli.WithHint(err, "Use the operator's token: --token-file "+cli.ShellQuote(path))
}

// forOperators makes a command and its subcommands pass their errors through suggestOperatorToken.
func forOperators(dialer *connect.Dialer, c *cobra.Command) *cobra.Command {
	for _, sub := range c.Commands() {
		forOperators(dialer, sub)
	}
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, args []string) error {
			err := run(c, args)
			return suggestOperatorToken(err, dialer.TokenFile)
		}
	}
	return c
}
