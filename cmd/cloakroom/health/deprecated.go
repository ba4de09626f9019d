// Package health keeps the names of an earlier release.
//
// Deprecated: the package is internal to the programs. Use `cloakroom health --json`.
package health

import (
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/health"
)

// Deprecated: these types are internal.
type (
	Cluster = health.Cluster
	Finding = health.Finding
	Report  = health.Report
)

// Deprecated: DuplicatesText is internal.
func DuplicatesText(d sysapi.Duplicates) string { return health.DuplicatesText(d) }

// Deprecated: LossAdvice is internal.
func LossAdvice(losses []sysapi.Loss) string { return health.LossAdvice(losses) }

// Deprecated: OfNode is internal.
func OfNode(p *sysapi.Public, refusal string) Report { return health.OfNode(p, refusal) }

// Deprecated: StoppedShardAdvice is internal.
func StoppedShardAdvice(unwiped []string) string { return health.StoppedShardAdvice(unwiped) }

// Deprecated: Unreachable is internal.
func Unreachable(addr, cause string) Report { return health.Unreachable(addr, cause) }

// Deprecated: WhyKeepOldDisks is internal.
func WhyKeepOldDisks(losses []sysapi.Loss, all *sysapi.GroupsStatus) string {
	return health.WhyKeepOldDisks(losses, all)
}
