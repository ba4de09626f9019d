// Package bootstrap gets a node into its cluster, and gets groups running again that cannot do so alone.
// cluster/RECOVERY.md has the rules.
//
//   - A starting node calls [Joiner.StartDirectory] and then [Joiner.FoundOrJoin], which founds the cluster,
//     joins it, or returns to it. The [Admitter] of another node registers the new incarnation. Every step
//     is idempotent.
//   - The [Comparer] stops this node if its folder was restored from an old copy, and has therefore lost votes
//     and writes. [ReportPosition] tells the directory how far this node's disk has come.
//   - The [Recoverer] restarts groups that have lost their majority. An operator looks at the result of
//     [Recoverer.Plan], and confirms it with [Recoverer.Recover]. The directory's leader calls
//     [Recoverer.RestartLostShards] for the cases that need no operator.
//
// All are safe for concurrent use.
package bootstrap
