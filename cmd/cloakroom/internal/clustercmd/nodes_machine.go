package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/probe"
)

// inspectLeaving returns a node that is to leave the cluster, and what the operator must move off its machine.
// A failed call must not stop a drain or a removal, so it only makes the advice less exact.
func inspectLeaving(ctx context.Context, server *client.Client, name string) (n client.Node, advice []string) {
	nodes, _ := server.Nodes(ctx)
	if i := slices.IndexFunc(nodes, func(n client.Node) bool { return n.Name == name }); i >= 0 {
		n = nodes[i]
	}
	folders, _ := server.BackupStores(ctx)
	return n, slices.Concat(machineAdvice(n.Machine), jobAdvice(nodes, folders.Stores))
}

// warnOfLoader warns if a node that is to leave the cluster loads its backups. A failed call must not stop a drain or a removal.
func warnOfLoader(ctx context.Context, env *cli.Env, server *client.Client, name string) {
	cluster, err := probe.ReadCluster(ctx, server)
	if err != nil {
		return
	}
	if warning := cluster.LoaderWarning(name); warning != "" {
		fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(warning))
	}
}

// machineAdvice says what to do with each thing that a node has reported. m is nil if it has reported nothing.
func machineAdvice(m *client.Machine) (advice []string) {
	if m == nil {
		return []string{"Look there for a share, token files and a backup job, which the first node of `up` has. " +
			"The node cannot say, because it does not answer."}
	}
	const shareUse = "Without enough shares, no backup opens, and the cluster stays sealed once all nodes have stopped."
	if len(m.ShareFiles) > 0 {
		advice = append(advice, "Copy each share, unless you have it elsewhere: "+quoteAll(m.ShareFiles)+". "+shareUse)
	}
	if m.ShareCommands > 0 {
		advice = append(advice,
			"Check that you can get the shares of its --share-command without that machine. "+shareUse)
	}
	if len(m.TokenFiles) > 0 {
		advice = append(advice, "Copy the token files, unless you have them elsewhere: "+quoteAll(m.TokenFiles)+".")
	}
	if m.BackupTo != "" {
		advice = append(advice, "Move the backup job, which ends with this node, unless another node has one by now: "+
			"put backup.token into another node's folder, and start `up` there with --backup-to "+
			cli.ShellQuote(m.BackupTo)+". If only that machine has those backups, move them first.")
	}
	return advice
}

// jobAdvice names the folders of backups to which no node says that it saves. The cluster does not know their machines.
func jobAdvice(nodes []client.Node, folders []client.BackupStore) []string {
	var names []string
	for _, folder := range folders {
		saves := func(n client.Node) bool { return n.Machine != nil && n.Machine.BackupTo == folder.Name }
		if !slices.ContainsFunc(nodes, saves) && !slices.Contains(names, folder.Name) {
			names = append(names, folder.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"If that machine stores or saves these backups, move them and their job: " + quoteAll(names) + "."}
}

func quoteAll(paths []string) string {
	var words []string
	for _, path := range paths {
		words = append(words, cli.ShellQuote(path))
	}
	return strings.Join(words, " ")
}

func printLeavingAdvice(env *cli.Env, name string, advice []string) {
	if len(advice) > 0 {
		fmt.Fprintf(env.Err, "Before you give up the machine of %s or its disk:\n", name)
	}
	for _, text := range advice {
		fmt.Fprintf(env.Err, "- %s\n", cli.Printable(text))
	}
}
