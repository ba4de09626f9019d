package cluster

import (
	"context"

	"cloakroom/cluster/directory"
)

// Budgets is this node's way to the budgets that the directory keeps.
type Budgets struct{ dirClient *dirClient }

// Budgets returns the way to the budgets.
func (dc *dirClient) Budgets() Budgets { return Budgets{dc} }

// Claim has the directory decide on a claim of this node.
func (b Budgets) Claim(ctx context.Context, claim directory.Claim) (directory.Allowance, error) {
	claim.Holder, claim.Binary = b.dirClient.life, b.Level() >= 2 && claim.Actor == ""
	result, err := b.dirClient.change(ctx, &directory.Command{Claim: &claim})
	if err != nil {
		return directory.Allowance{}, err
	}
	return result.Allowance()
}

// Spending returns what was used, as far as this node's replica knows.
func (b Budgets) Spending() *directory.Spending {
	if m := b.dirClient.dir.member.Load(); m != nil {
		return m.dirState.Spending()
	}
	return new(directory.Spending)
}

// Level returns the cluster's level, as far as this node's replica knows.
func (b Budgets) Level() uint32 { return b.dirClient.Directory().Settings.Level }

// Leads reports whether this node leads the directory.
func (b Budgets) Leads() bool {
	m, _ := b.dirClient.dir.lead()
	return m != nil
}

// stampAndSeal seals a command for the directory's log. A claim first gets this leader's
// uptime, by which budgets measure their windows.
func (gs *groups) stampAndSeal(dst, data []byte) ([]byte, error) {
	data, err := directory.StampClaim(data, gs.life, gs.uptime())
	if err != nil {
		return nil, err
	}
	return gs.sealDirectory(dst, data)
}
