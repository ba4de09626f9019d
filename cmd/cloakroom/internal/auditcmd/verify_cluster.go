package auditcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

// nodeReportJSON is the result for the logs of one name. It has no report if they could not be read.
type nodeReportJSON struct {
	Node   string           `json:"node"`
	Error  string           `json:"error,omitempty"`
	Report *auditReportJSON `json:"report,omitempty"`
}

// headLoader returns the heads against which logs are checked.
type headLoader func(context.Context) (client.AuditHeadList, error)

// withLaterTrims returns a loader of saved heads. It takes from the cluster only what audit.keep has deleted, because
// the saved heads cannot know of a later trim.
func withLaterTrims(saved client.AuditHeadList, current headLoader) headLoader {
	return func(ctx context.Context) (client.AuditHeadList, error) {
		now, err := current(ctx)
		heads := saved
		heads.Chains = slices.Clone(saved.Chains)
		for i := range heads.Chains {
			chain := &heads.Chains[i]
			sharesHead := func(life string) bool { return slices.Contains(chain.Lives, life) }
			for _, later := range now.Chains {
				if later.First > chain.First && slices.ContainsFunc(later.Lives, sharesHead) {
					chain.First = later.First
					chain.FirstHash = later.FirstHash
					chain.KeptSince = later.KeptSince
				}
			}
		}
		return heads, err
	}
}

// verifyCluster checks the logs of every name that has a log or a head.
func verifyCluster(ctx context.Context, env *cli.Env, server *client.Client, load headLoader) error {
	heads, err := load(ctx)
	if err != nil {
		return err
	}
	logs, err := server.AuditLogs(ctx)
	if err != nil {
		return err
	}
	if len(logs) > 0 && !slices.ContainsFunc(logs, func(log client.AuditLog) bool { return !errors.Is(log.Err, cloakroom.ErrDenied) }) {
		return fmt.Errorf("no log was checked: %w", logs[0].Err)
	}
	byName := map[string][]client.AuditLog{}
	for _, h := range heads.Heads {
		byName[h.Node] = nil
	}
	for _, chain := range heads.Chains {
		if chain.Saved > 0 {
			byName[chain.Node] = nil
		}
	}
	for _, log := range logs {
		byName[log.Node] = append(byName[log.Node], log)
	}
	saved := onlyInBackups(logs)
	var results []nodeReportJSON
	failed := map[string]error{}
	var text strings.Builder
	for _, node := range slices.Sorted(maps.Keys(byName)) {
		result := nodeReportJSON{Node: node}
		fmt.Fprintf(&text, "\n%s:\n", cli.Printable(node))
		r, err := checkCurrent(ctx, server, node, byName[node], heads, load)
		if err == nil {
			printAuditReportText(&text, r)
			result.Report = new(reportJSON(r))
			err = verdict(r)
		}
		if err != nil {
			result.Error = err.Error()
			failed[node] = err
			fmt.Fprintf(&text, "failed: %s\n", cli.Printable(result.Error))
		}
		if len(r.Unaccepted) > 0 && !r.Edited() {
			fmt.Fprintln(&text, adviceOnLoss(node, slices.Contains(saved, node)))
		}
		results = append(results, result)
	}
	if env.JSON {
		err = cli.PrintJSON(env.Out, map[string][]nodeReportJSON{"logs": results})
	} else {
		_, err = fmt.Fprint(env.Out, strings.TrimPrefix(text.String(), "\n"))
	}
	if len(failed) == 0 {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("the check has failed for %s", listFailures(failed))
}

// trimReportTimeout is how long a check waits for the report of a trim, which a node sends after it has deleted a file.
const trimReportTimeout = 2 * time.Second

// checkCurrent is [checkLogs] for a running cluster. If the node has trimmed or compressed a file meanwhile, it loads
// the heads and the list of files anew, up to three times.
func checkCurrent(
	ctx context.Context, server *client.Client, node string,
	logs []client.AuditLog, heads client.AuditHeadList, load headLoader,
) (audit.Report, error) {
	for try := 0; ; try++ {
		r, err := checkLogs(node, logs, heads)
		if try == 3 {
			return r, err
		}
		trimmed := r.Has(audit.FaultDeleted) && awaitTrim(ctx, node, heads, load)
		if !trimmed && !errors.Is(err, cloakroom.ErrConflict) {
			return r, err
		}
		if heads, err = load(ctx); err != nil {
			return audit.Report{}, err
		}
		if logs, err = server.AuditLogs(ctx); err != nil {
			return audit.Report{}, err
		}
		logs = slices.DeleteFunc(logs, func(log client.AuditLog) bool { return log.Node != node })
	}
}

// awaitTrim reports whether the cluster learns of a trim by that node which the known heads lack.
func awaitTrim(ctx context.Context, node string, known client.AuditHeadList, load headLoader) bool {
	return wait.Until(ctx, trimReportTimeout, func() bool {
		heads, err := load(ctx)
		return err == nil && firstKept(heads, node) > firstKept(known, node)
	})
}

// firstKept returns the oldest entry that audit.keep has left of the newest log with that name.
func firstKept(heads client.AuditHeadList, node string) (first uint64) {
	for _, chain := range heads.Chains {
		if chain.Node == node {
			first = chain.First
		}
	}
	return first
}

// onlyInBackups returns the nodes with entries that only the backups have.
func onlyInBackups(logs []client.AuditLog) (nodes []string) {
	for _, log := range logs {
		nodes = append(nodes, log.OnlyInBackups...)
	}
	return nodes
}

// adviceOnLoss says what to do about entries that a node's logs lack.
func adviceOnLoss(node string, inBackups bool) string {
	node = cli.Printable(node)
	if !inBackups {
		return "run `cloakroom backup save FOLDER` with your folder of backups, and verify again: " +
			"that returns the saved entries, or shows how to put them back; " +
			"only if no backup or disk has them, run `cloakroom audit verify --accept-loss " + node + "`"
	}
	return "the backups have entries of " + node + " that no node has, so return them instead of accepting a loss: " +
		"run `cloakroom backup verify FOLDER --share-file SHARE --audit-out logs`, " +
		`and put them back as "Put audit files back" in docs/operate/backups-audit-logs.md says; ` +
		"accept only a loss that remains after that"
}

// listFailures names each node with the first words of its error. Edited logs come first.
func listFailures(failed map[string]error) string {
	var edits, others []string
	for _, node := range slices.Sorted(maps.Keys(failed)) {
		cause := failed[node].Error()
		if end := strings.IndexAny(cause, ".,:"); end >= 0 {
			cause = cause[:end]
		}
		item := node + " (" + cause + ")"
		if errors.Is(failed[node], errChanged) {
			edits = append(edits, item)
		} else {
			others = append(others, item)
		}
	}
	return strings.Join(slices.Concat(edits, others), ", ")
}

// checkLogs checks all logs that nodes with one name have written.
func checkLogs(node string, logs []client.AuditLog, heads client.AuditHeadList) (audit.Report, error) {
	recorded, err := audit.Expect(node, heads)
	if err != nil {
		return audit.Report{}, err
	}
	check := recorded.NewCheck()
	var unreadable error
	for _, log := range logs {
		if err := checkFolder(check, log); err != nil && unreadable == nil {
			unreadable = fmt.Errorf("the files on %s could not be read: %w", cmp.Or(log.KeptBy, node), err)
		}
	}
	report := check.Compare(recorded)
	if unreadable == nil {
		return report, nil
	}
	report.Changed = nil // those heads may be in the unread files
	if report.Edited() {
		return audit.Report{}, fmt.Errorf("%w, and %w", errChanged, unreadable)
	}
	return audit.Report{}, unreadable
}

// checkFolder reads the files that one node has of a log.
func checkFolder(check *audit.Check, log client.AuditLog) error {
	if log.Err != nil {
		return log.Err
	}
	check.Folder(log.KeptBy != "")
	for _, file := range log.Files {
		text, _, err := audit.Decompress(file)
		if err != nil {
			return err
		}
		if err := check.ReadNamed(placeOf(log, file), text); err != nil {
			return err
		}
	}
	return nil
}

// placeOf says where an operator finds a file of a log. It returns "" for a file without a name.
func placeOf(log client.AuditLog, file io.Reader) string {
	named, ok := file.(interface{ Name() string })
	switch {
	case !ok || named.Name() == "":
		return ""
	case log.KeptBy == "":
		return named.Name() + " on " + log.Node
	}
	return "audit-removed/" + log.Node + "/" + named.Name() + " on " + log.KeptBy
}
