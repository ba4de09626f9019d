package auditcmd

import (
	"cmp"
	"context"
	"fmt"

	"cloakroom/client"
	"cloakroom/internal/cli"
)

// acceptLoss accepts what the logs of one name lack, and then verifies all logs.
func acceptLoss(ctx context.Context, env *cli.Env, server *client.Client, node string) error {
	heads, err := server.AuditHeadList(ctx)
	if err != nil {
		return err
	}
	logs, err := server.AuditLogs(ctx)
	if err != nil {
		return err
	}
	losses, err := lossesOf(node, logs, heads)
	if err != nil {
		return fmt.Errorf("nothing was accepted: %w", err)
	}
	if len(losses) == 0 {
		fmt.Fprintf(env.Err, "No log of %s has a loss to accept.\n", cli.Printable(node))
		return verifyCluster(ctx, env, server, heads)
	}
	if err := server.AcceptAuditLoss(ctx, client.AuditLosses{Node: node, Losses: losses}); err != nil {
		return err
	}
	if heads, err = server.AuditHeadList(ctx); err != nil {
		return err
	}
	return verifyCluster(ctx, env, server, heads)
}

// lossesOf returns the losses of one name that may be accepted.
func lossesOf(node string, all []client.AuditLog, heads client.AuditHeadList) ([]client.AuditLoss, error) {
	var logs []client.AuditLog
	for _, log := range all {
		if log.Err != nil {
			return nil, fmt.Errorf("read the logs on %s, which may have the entries: %w", cmp.Or(log.KeptBy, log.Node), log.Err)
		}
		if log.Node == node {
			logs = append(logs, log)
		}
	}
	report, err := checkLogs(node, logs, heads)
	if err != nil {
		return nil, err
	}
	if report.Edited() {
		return nil, errChanged
	}
	return report.Unaccepted, nil
}
