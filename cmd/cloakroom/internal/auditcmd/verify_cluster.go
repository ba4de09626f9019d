package auditcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/cli"
	"cloakroom/node/audit"
)

// nodeReportJSON is the result for the logs of one name. It has no report if they could not be read.
type nodeReportJSON struct {
	Node   string           `json:"node"`
	Error  string           `json:"error,omitempty"`
	Report *auditReportJSON `json:"report,omitempty"`
}

// verifyCluster checks the logs of every name that has a log or a head.
func verifyCluster(ctx context.Context, env *cli.Env, server *client.Client, heads []client.AuditHead) error {
	logs, err := server.AuditLogs(ctx)
	if err != nil {
		return err
	}
	if len(logs) > 0 && !slices.ContainsFunc(logs, func(log client.AuditLog) bool { return !errors.Is(log.Err, cloakroom.ErrDenied) }) {
		return fmt.Errorf("no log was checked: %w", logs[0].Err)
	}
	byName := map[string][]client.AuditLog{}
	for _, h := range heads {
		byName[h.Node] = nil
	}
	for _, log := range logs {
		byName[log.Node] = append(byName[log.Node], log)
	}
	var results []nodeReportJSON
	var failed []string
	var text strings.Builder
	for _, node := range slices.Sorted(maps.Keys(byName)) {
		result := nodeReportJSON{Node: node}
		fmt.Fprintf(&text, "\n%s:\n", cli.Printable(node))
		r, err := checkLogs(node, byName[node], heads)
		for try := 0; try < 3 && errors.Is(err, cloakroom.ErrConflict); try++ { // a listed file was trimmed or compressed
			if logs, err = server.AuditLogs(ctx); err == nil {
				r, err = checkLogs(node, slices.DeleteFunc(logs, func(log client.AuditLog) bool { return log.Node != node }), heads)
			}
		}
		if err == nil {
			printAuditReportText(&text, r)
			result.Report, err = new(reportJSON(r)), verdict(r)
		}
		if err != nil {
			result.Error = err.Error()
			cause := result.Error[:strings.IndexAny(result.Error+".", ".,:")] // so that an edit stands out beside a known loss
			failed = append(failed, node+" ("+cause+")")
			fmt.Fprintf(&text, "failed: %s\n", cli.Printable(result.Error))
		}
		results = append(results, result)
	}
	if env.JSON {
		err = cli.PrintJSON(env.Out, map[string][]nodeReportJSON{"logs": results})
	} else {
		_, err = fmt.Fprint(env.Out, strings.TrimPrefix(text.String(), "\n"))
	}
	if len(failed) > 0 {
		return cmp.Or(ctx.Err(), fmt.Errorf("the check has failed for %s", strings.Join(failed, ", ")))
	}
	return err
}

// checkLogs checks all logs that nodes with one name have written.
func checkLogs(node string, logs []client.AuditLog, heads []client.AuditHead) (audit.Report, error) {
	recorded, err := anchorsOf(node, heads)
	check := newCheck(recorded)
	for _, log := range logs {
		check.Folder(log.KeptBy != "")
		for i := 0; i < len(log.Files) && log.Err == nil; i++ {
			text, _, err := audit.Decompress(log.Files[i])
			if err == nil {
				err = check.Read(text)
			}
			log.Err = err
		}
		if log.Err != nil {
			return audit.Report{}, fmt.Errorf("the files on %s could not be read: %w", cmp.Or(log.KeptBy, node), log.Err)
		}
	}
	return check.Judge(recorded), err
}
