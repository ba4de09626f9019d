package console

import (
	"context"
	"errors"
	"fmt"

	"cloakroom/client"
	"cloakroom/internal/ui/probe"
)

// drainNode begins or cancels a drain. It refuses one that cannot finish.
func drainNode(ctx context.Context, c *client.Client, r *request) error {
	if !r.Cancel {
		if err := checkRemoval(ctx, c, r.Name, false); err != nil {
			return err
		}
	}
	return c.DrainNode(ctx, r.Name, false, r.Cancel)
}

// removeNode removes a drained or a dead node. The cluster itself refuses a running node that has replicas.
func removeNode(ctx context.Context, c *client.Client, r *request) error {
	if r.Dead {
		if err := checkRemoval(ctx, c, r.Name, true); err != nil {
			return err
		}
	}
	return c.RemoveNode(ctx, r.Name, r.Dead)
}

// checkRemoval asks for the status now, since that of the page may be old.
func checkRemoval(ctx context.Context, c *client.Client, name string, dead bool) error {
	cluster, err := probe.ReadCluster(ctx, c)
	if err != nil {
		return fmt.Errorf("nothing was done, because the node gave no status: %v", err) // not wrapped: the outcome is known
	}
	if reason := cluster.RemovalObstacle(name, dead); reason != "" {
		return errors.New(reason)
	}
	return nil
}
