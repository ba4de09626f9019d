package network

import (
	"context"

	"cloakroom/cluster/internal/local"
)

// PlatformReports returns the report of every active node that answers, by node name.
func (mo *Monitor) PlatformReports(ctx context.Context) map[string]local.PlatformReport {
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	return AskAll(mo.local.Directory(), func(node string) (local.PlatformReport, bool) {
		report, err := mo.platforms.Ask(ctx, node, struct{}{})
		return report, err == nil
	})
}

// ownPlatformReport answers the [Question] named "platforms".
func (mo *Monitor) ownPlatformReport(context.Context, struct{}) (local.PlatformReport, error) {
	if mo.local.Config.PlatformReport == nil {
		return local.PlatformReport{}, nil
	}
	return mo.local.Config.PlatformReport(), nil
}
