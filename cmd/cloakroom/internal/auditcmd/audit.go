// Package auditcmd has the commands for auditors: audit and canaries. They call the operator port.
package auditcmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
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

Exit code 0: no entry was changed, removed or inserted between the first entry in the
files and the last one that the cluster knows. Exit code 1: a log could not be read, or
an entry was changed, removed, inserted or lost, and the output says which. Verify
accepts a log whose oldest entries are gone, and says with which entry it begins. It
skips exact copies of recent entries after an empty line, which a node may write during
a rotation.

--heads reads the heads from a file that 'audit heads --json' wrote earlier. With files,
verify then neither contacts nor trusts the cluster.

--accept-loss records that the entries which one node's logs lack are gone for good. Verify
then lists them and passes. It needs level 7 and a second person's approval, unless one
person runs the cluster. It refuses a log that was changed.`,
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
		heads, err := loadHeads(c.Context(), env, dialer, recorded)
		if err != nil {
			return err
		}
		if node == "" {
			return dialer.WithOperator(c.Context(), func(server *client.Client) error { return verifyCluster(c.Context(), env, server, heads) })
		}
		report, err := verifyLog(env, files, node, heads)
		if err != nil {
			return err
		}
		return printAuditReport(env, report)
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

// printAuditReport prints r, and returns an error if the log cannot be trusted.
func printAuditReport(env *cli.Env, r audit.Report) error {
	if r.Entries == 0 && r.Torn > 0 {
		return errors.New("no line is an entry of an audit log: is this the right file?")
	}
	slices.SortFunc(r.Absent, func(x, y audit.Head) int { return cmp.Compare(x.Seq, y.Seq) })
	if env.JSON {
		if err := cli.PrintJSON(env.Out, reportJSON(r)); err != nil {
			return err
		}
	} else {
		printAuditReportText(env.Out, r)
	}
	return verdict(r)
}

var errChanged = errors.New("the audit log is not as it was written")

// verdict returns an error if the log cannot be trusted. That is errChanged only if no lost file or disk explains the report.
func verdict(r audit.Report) error {
	onlyEndsEarly := len(r.Faults) == 0 && len(r.Changed) == 1 && r.Changed[0].Seq > r.Last.Seq
	switch {
	case onlyEndsEarly:
		return cli.WithHint(errChanged, "A running node goes on writing, so an export can lack the newest entry. `cloakroom audit verify` without arguments fetches all files itself.")
	case r.Edited():
		return errChanged
	case r.Between > 0:
		return errors.New("entries are missing between files. The usual causes are a file that was left out or deleted, and logrotate's copytruncate, which drops what is written during the copy")
	case len(r.Missing) > 0:
		return cli.WithHint(errors.New("files are missing: they were left out, deleted or lost with a disk, or are on a node that is down; the hashes of the others show no fault"),
			"Several nodes may have had this name. The files of a removed one belong in audit-removed/NAME/ beside another node's log.")
	case len(r.Faults) > 0 || len(r.Absent) > 0:
		return errors.New("the log has a gap from a lost disk or a removed node, so entries that the node has reported are gone or not proven; the hashes of the others show no fault")
	}
	return nil
}

func printAuditReportText(w io.Writer, r audit.Report) {
	for _, f := range r.Faults {
		fmt.Fprintf(w, "line %d: %s\n", f.Line, f.Text)
		if file, line := r.Locate(f); file != "" {
			fmt.Fprintf(w, "  that is line %d of %s\n", line, cli.Printable(file))
		}
	}
	if r.More > 0 {
		fmt.Fprintf(w, "and %d more\n", r.More)
	}
	for _, loss := range r.Lost {
		fmt.Fprintf(w, "gap: %s\n", loss)
	}
	for _, a := range r.Accepted {
		fmt.Fprintf(w, "lost: %s; accepted by %s at %s\n", a.Loss, cli.Printable(a.By), a.At.Format(time.RFC3339))
	}
	for _, head := range r.Missing {
		fmt.Fprintf(w, "entry %d, which the cluster remembers, is not there: its file is missing, or ends early\n", head.Seq)
	}
	for _, head := range r.Changed {
		fmt.Fprintf(w, "entry %d, which the cluster remembers, is not there: entries were changed or taken out, or a file is missing\n", head.Seq)
	}
	if r.Begun > len(r.Lost) {
		fmt.Fprintf(w, "the log began anew %d times: its file was not there when the node started\n", r.Begun-len(r.Lost))
	}
	if r.First > 1 {
		fmt.Fprintf(w, "it begins with entry %d, which is not proven without the earlier file\n", r.First)
		fmt.Fprintln(w, "unless audit.keep, logrotate or you have removed the earlier entries, somebody has deleted them: look in the backups")
	}
	for _, first := range slices.Compact(slices.Sorted(slices.Values(r.Trimmed))) {
		fmt.Fprintf(w, "a later part begins with entry %d, which is not proven: the entries just before it are gone\n", first)
	}
	if r.Torn == 1 {
		fmt.Fprintln(w, "1 line was cut short by a crash or a full disk; its request got no answer")
	} else if r.Torn > 1 {
		fmt.Fprintf(w, "%d lines were cut short by a crash or a full disk; their requests got no answer\n", r.Torn)
	}
	fmt.Fprintf(w, "%d entries, %d of them proven, %d not\n", r.Entries, r.Proven, r.Entries-r.Proven)
	switch {
	case len(r.Faults) > 0 || len(r.Absent) > 0:
	case len(r.Accepted) > 0:
		fmt.Fprintln(w, "passed, apart from the accepted losses")
	case r.Proven == 0 && r.First > 1:
		fmt.Fprintln(w, "passed, but nothing is proven: the node has reported none of the later entries to the cluster")
	case r.Proven == 0:
		fmt.Fprintln(w, "passed, but nothing is proven: the node has reported none of these entries to the cluster")
	case r.Proven < r.Entries:
		fmt.Fprintln(w, "passed: the proven entries are as they were written. Newer ones are proven once the node reports them, every ten seconds")
	default:
		fmt.Fprintln(w, "passed: all entries are as they were written")
	}
}

// auditReportJSON is the --json form of an [audit.Report].
type auditReportJSON struct {
	Entries uint64           `json:"entries"`
	First   uint64           `json:"first"`
	Proven  uint64           `json:"proven"`
	Begun   int              `json:"begun_anew"`
	Torn    int              `json:"torn"`
	Absent  []uint64         `json:"absent"` // sequence numbers of heads that the files lack
	Faults  []auditFaultJSON `json:"faults"`
	Lost    []audit.Loss     `json:"lost,omitempty"`
	Trimmed []uint64         `json:"trimmed,omitempty"`

	Accepted   []client.AcceptedAuditLoss `json:"accepted,omitempty"`
	Unaccepted []client.AuditLoss         `json:"unaccepted,omitempty"`
}

type auditFaultJSON struct {
	Line     uint64 `json:"line"`
	Text     string `json:"text"`
	File     string `json:"file,omitempty"`
	FileLine uint64 `json:"file_line,omitempty"`
}

func reportJSON(r audit.Report) auditReportJSON {
	v := auditReportJSON{
		Entries:    r.Entries,
		First:      r.First,
		Proven:     r.Proven,
		Begun:      r.Begun,
		Torn:       r.Torn,
		Lost:       r.Lost,
		Trimmed:    r.Trimmed,
		Accepted:   r.Accepted,
		Unaccepted: r.Unaccepted,
		Absent:     []uint64{},
		Faults:     []auditFaultJSON{},
	}
	for _, head := range r.Absent {
		v.Absent = append(v.Absent, head.Seq)
	}
	for _, f := range r.Faults {
		file, line := r.Locate(f)
		v.Faults = append(v.Faults, auditFaultJSON{Line: f.Line, Text: f.Text, File: file, FileLine: line})
	}
	return v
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
