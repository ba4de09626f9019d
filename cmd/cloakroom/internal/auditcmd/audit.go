// Package auditcmd has the commands for auditors: audit and canaries. They call the operator port.
package auditcmd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node/audit"
)

// Commands returns the commands for auditors.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{auditCommand(env, dialer), canariesCommand(env, dialer)}
}

// auditCommand returns the commands that search, export and verify audit logs.
func auditCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "audit",
		Short: "Search, export and verify the audit logs",
		Long: `Every request is recorded in the audit log of the node that served it.
Entries are chained by hashes. Every ten seconds, and when it stops, a node reports
its latest entry (its head) to the cluster. A later change to the file can
therefore be detected.`,
	}
	return connect.UseOperatorPort(cli.Group(c, queryCommand(env, dialer), exportCommand(env, dialer), headsCommand(env, dialer), verifyCommand(env, dialer)))
}

func headsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "heads",
		Short: "Show the last audit entry that each node reported",
		Long: `Heads shows the number and the hash of the last entry that each node reported to
the cluster, one line for each start of a node. You can store the --json output
elsewhere and pass it to 'audit verify --heads' later. It also says where each log
begins and how it ends, and lists the accepted losses.`,
		Args: cobra.NoArgs,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		heads, err := fetchHeads(c.Context(), dialer)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, heads)
		}
		rows := [][]string{{"NODE", "ENTRIES", "AT", "HASH"}}
		for _, h := range heads.Heads {
			rows = append(rows, []string{h.Node, strconv.FormatUint(h.Seq, 10), h.At.Format(time.RFC3339), h.Hash})
		}
		return cli.PrintTable(env.Out, rows)
	}
	return env.JSONFlag(c)
}

func fetchHeads(ctx context.Context, dialer *connect.Dialer) (heads client.AuditHeadList, err error) {
	err = dialer.WithOperator(ctx, func(server *client.Client) error {
		heads, err = server.AuditHeadList(ctx)
		return err
	})
	return heads, err
}

func verifyCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var node, recorded, lost string
	c := &cobra.Command{
		Use:   "verify [--node NAME FILE…]",
		Short: "Check that the audit logs are complete and unchanged",
		Long: `Verify checks audit logs against their own hashes and the heads that the cluster
keeps. Without arguments it fetches and checks all logs of the cluster, including those
of removed nodes, and fails if a node does not answer.

With --node it checks files. If the log was rotated, name all its files, in any order.
They may be compressed with gzip or bzip2. Lines are counted from the oldest file on.

An entry is proven if its hash chain leads to a head of the process that wrote it.
Verify names all other entries, and says why they are not proven.

Exit code 0: the files contradict no head, and lack no entry between their first one
and the last that the cluster knows. Exit code 1: a log could not be read, or an entry
was changed, removed, inserted or lost, and the output says which. The oldest entries of a
log may be gone if audit.keep has deleted them, or if the first two that remain are 30
days old. Verify skips exact copies of recent entries after an empty line, which a node
may write during a rotation.

--heads reads the heads from a file that 'audit heads --json' wrote earlier. With files,
verify then neither contacts nor trusts the cluster.

--accept-loss records that the entries which one node's logs lack are gone for good, and
that the entries before them, back to the last head, may have been changed. Verify then
lists them and passes. It needs a second person's approval, unless one person runs the
cluster. It refuses a log that contradicts a head or its own hashes.`,
		Args: cobra.ArbitraryArgs,
	}
	c.Flags().StringVar(&node, "node", "", "`name` of the node whose log it is")
	c.Flags().StringVar(&recorded, "heads", "", "`file` with the heads, instead of the cluster's")
	c.Flags().StringVar(&lost, "accept-loss", "", "accept that entries of the node with this `name` are lost")
	c.RunE = func(c *cobra.Command, files []string) error {
		if (node == "") != (len(files) == 0) {
			return cli.Usagef("want --node with the name of the node that wrote the log, and its files; or neither, to check all logs")
		}
		if c.Flags().Changed("accept-loss") {
			if lost == "" || node != "" || recorded != "" {
				return cli.Usagef("--accept-loss needs the name of a node, and goes with neither --node nor --heads")
			}
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				return acceptLoss(c.Context(), env, server, lost)
			})
		}
		if node == "" && recorded == "" {
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				return verifyCluster(c.Context(), env, server, server.AuditHeadList)
			})
		}
		heads, err := loadHeads(c.Context(), env, dialer, recorded)
		if err != nil {
			return err
		}
		if node == "" {
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				return verifyCluster(c.Context(), env, server, withLaterTrims(heads, server.AuditHeadList))
			})
		}
		report, err := verifyLog(env, files, node, heads)
		if err != nil {
			return err
		}
		err = printAuditReport(env, report)
		if err != nil && report.Has(audit.FaultDeleted) {
			return cli.WithHint(err, "First check that you have named all files of the log, and that the heads are from after its last trim.")
		}
		return err
	}
	return env.JSONFlag(c)
}

// loadHeads reads the audit heads from a file, or fetches them from the cluster if path is empty.
func loadHeads(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string) (client.AuditHeadList, error) {
	if path == "" {
		return fetchHeads(ctx, dialer)
	}
	data, err := env.ReadFileUpTo(path, "--heads", 64)
	if err != nil {
		return client.AuditHeadList{}, err
	}
	var list client.AuditHeadList
	if err := json.Unmarshal(charset.Decode(data), &list); err != nil || list.Heads == nil {
		return list, fmt.Errorf("%s is not what 'audit heads --json' writes", path)
	}
	return list, nil
}

// verifyLog checks a node's audit log files against its heads: the sequence numbers and hashes of entries that it has reported.
func verifyLog(env *cli.Env, files []string, node string, heads client.AuditHeadList) (audit.Report, error) {
	recorded, err := audit.Expect(node, heads)
	if err != nil {
		return audit.Report{}, err
	}
	if len(recorded.Anchors) == 0 {
		return audit.Report{}, fmt.Errorf("no head is known of a node %q: see 'cloakroom audit heads'", node)
	}
	sorted := files
	if !slices.ContainsFunc(files, cli.IsPipe) { // sorting reads each file's first line, which a pipe gives only once
		sorted = audit.InOrder(files)
	}
	report, err := checkFiles(env, sorted, recorded)
	if err == nil && len(report.Faults) > 0 && !slices.Equal(sorted, files) {
		// The user's order may be the right one if the log was restarted or the clock was wrong. It must prove
		// more, because an edit at the start of a file shows no fault if that file comes first.
		if given, err := checkFiles(env, files, recorded); err == nil && len(given.Faults) == 0 && given.Proven > report.Proven {
			return given, nil
		}
	}
	return report, err
}

func checkFiles(env *cli.Env, files []string, recorded audit.Expected) (audit.Report, error) {
	check := recorded.NewCheck()
	for _, path := range files {
		if err := checkFile(env, check, path); err != nil {
			return audit.Report{}, err
		}
	}
	return check.Compare(recorded), nil
}

func checkFile(env *cli.Env, check *audit.Check, path string) error {
	name := path
	open := env.OpenFile
	if path == "-" {
		name = "standard input"
		open = func(string) (io.ReadCloser, error) { return env.Open(path, "audit log") }
	}
	f, err := open(path)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	defer f.Close()
	unpacked, _, err := audit.Decompress(f)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return check.ReadNamed(name, charset.NewReader(unpacked, nil))
}

func exportCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var node string
	c := &cobra.Command{
		Use:   "export --node NAME",
		Short: "Print the audit log of a node",
		Long: `Export prints all that a node has kept of its audit log, oldest line first. It
includes rotated and compressed files, and the logs of removed and restored nodes with
that name. You need the action audit, and can ask any node.
Run 'audit verify' on the output to learn whether entries are missing.`,
		Args: cobra.NoArgs,
	}
	c.Flags().StringVar(&node, "node", "", "`name` of the node whose log it is")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if node == "" {
			return cli.Usagef("want --node with the name of the node that wrote the log")
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			files, err := server.AuditFiles(c.Context(), node)
			for i := 0; i < len(files) && err == nil; i++ {
				if err = printLog(env.Out, files[i]); err != nil {
					err = &cli.PartialError{Err: fmt.Errorf("the export is incomplete, and ends in file %d of %d: %w", i+1, len(files), err)}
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
	text, _, err := audit.Decompress(file)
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
