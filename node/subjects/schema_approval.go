package subjects

import (
	"context"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/node/approval"
)

// approveSchema holds a change back until it has the approval that it needs. The
// directory checks that again. reach says how many stored values the change ends earlier.
func (a *access) approveSchema(ctx context.Context, c *caller, change *directory.SetSchema, reach func() []string) error {
	if r := a.rulesNow(); change.ExpectedEpoch == r.view.Schema.Epoch+1 {
		a.awaitSchema(ctx, r) // the caller may have it from another node
	}
	lines, content := a.cluster.Directory().Review(change)
	if len(lines) == 0 {
		return nil
	}
	return approval.Require(ctx, a.cluster, a.cluster.LatestNow(), approval.Action{
		Kind: directory.KindSchema, By: c.name, Content: content, Description: strings.Join(append(lines, reach()...), "\n")})
}
