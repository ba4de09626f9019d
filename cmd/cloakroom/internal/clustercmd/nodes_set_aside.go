package clustercmd

import (
	"context"
	"fmt"

	"cloakroom/client"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/probe"
)

// setAsideError ends the wait for the drain of a node that keeps logs which a shard may need.
func setAsideError(n client.Node) error {
	err := fmt.Errorf("%s has no replicas left, but %s", n.Name, cli.Printable(n.Drain.Detail))
	return cli.WithHint(cli.WithCode(cli.ExitNotNow, err),
		"Keep its disk. `cloakroom health` says what to do. Then drain it again.")
}

// warnOfLogsSetAside names the logs that accepting a loss deletes.
func warnOfLogsSetAside(ctx context.Context, env *cli.Env, server *client.Client) {
	cluster, err := probe.ReadCluster(ctx, server)
	if err != nil {
		return // the warning must not keep anybody from accepting a loss
	}
	for _, n := range cluster.Nodes {
		for _, w := range n.Warnings {
			if w.Is(healthcode.SetAside) {
				fmt.Fprintf(env.Err, "Warning: %s. Accepting that shard's loss deletes them.\n", cli.Printable(w.Text))
			}
		}
	}
}
