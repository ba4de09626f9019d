package auditcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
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
		return verifyCluster(ctx, env, server, server.AuditHeadList)
	}
	if slices.Contains(onlyInBackups(logs), node) {
		fmt.Fprintf(env.Err, "The backups have entries of %s that no node has. "+
			"Return them soon, because the folder may keep them for only 30 days.\n",
			cli.Printable(node))
	}
	if err := server.AcceptAuditLoss(ctx, client.AuditLosses{Node: node, Losses: losses}); err != nil {
		return err
	}
	return verifyCluster(ctx, env, server, withAccepted(server.AuditHeadList, node, losses))
}

// withAccepted adds losses that were just accepted to the heads, which may come from a node that has not learned of
// them yet. A check takes the first that fits, so the cluster's own record counts if it is there.
func withAccepted(load headLoader, node string, losses []client.AuditLoss) headLoader {
	return func(ctx context.Context) (client.AuditHeadList, error) {
		heads, err := load(ctx)
		if err != nil {
			return heads, fmt.Errorf("the loss was accepted, but the logs were not checked again: %w", err)
		}
		for _, loss := range losses {
			accepted := client.AcceptedAuditLoss{Node: node, Loss: loss, At: time.Now().UTC()}
			heads.Accepted = append(heads.Accepted, accepted)
		}
		return heads, nil
	}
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
