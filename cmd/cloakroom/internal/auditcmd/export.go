package auditcmd

import (
	"bufio"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/node/audit"
)

func exportCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var node string
	c := &cobra.Command{
		Use:   "export --node NAME",
		Short: "Print the audit log of a node",
		Long: `Export prints all that a node has kept of its audit log, oldest line first. It
includes rotated and compressed files. You need the action audit, and can ask any node.
Run 'audit verify' on the output to learn whether entries are missing.`,
		Args: cobra.NoArgs,
	}
	c.Flags().StringVar(&node, "node", "", "`name` of the node whose log it is")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if node == "" {
			return exit.Usagef("want --node with the name of the node that wrote the log")
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			files, err := server.AuditFiles(c.Context(), node)
			for i := 0; i < len(files) && err == nil; i++ {
				if err = printLog(env.Out, files[i]); err != nil {
					err = &exit.PartialError{Err: fmt.Errorf("the export is incomplete, and ends in file %d of %d: %w", i+1, len(files), err)}
				}
			}
			return err
		})
	}
	return c
}

// printLog prints one audit log file. It ends a truncated last line with a newline, so that the
// first line of the next file stays intact.
func printLog(out io.Writer, file io.Reader) error {
	text, _, err := audit.Unpack(file)
	if err != nil {
		return err
	}
	lines, w := bufio.NewScanner(text), bufio.NewWriter(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		_, _ = w.Write(lines.Bytes()) // WriteByte returns the same error
		if err := w.WriteByte('\n'); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return lines.Err()
}
