package subjects

import (
	"context"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/node/approval"
)

// approveSchema returns an error if the change needs an approval that it lacks. The directory checks this
// again. reach describes, for the approver, the stored values that the change affects.
func (a *access) approveSchema(ctx context.Context, c *caller, change *directory.SetSchema, reach func() []string) error {
	if r := a.currentRules(); change.ExpectedEpoch == r.view.Schema.Epoch+1 {
		a.awaitSchema(ctx, r) // the caller may have read that epoch from another node
	}
	lines, content := a.cluster.Directory().Review(change)
	if len(lines) == 0 {
		return nil
	}
	return approval.Require(ctx, a.cluster, a.cluster.LatestNow(), approval.Action{
		Kind: directory.KindSchema, By: c.name, Content: content, Description: strings.Join(append(lines, reach()...), "\n")})
}
