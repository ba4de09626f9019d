package cluster

import (
	"context"

	"cloakroom/cluster/directory"
)

// Budgets gives access to the budgets in the directory.
type Budgets struct{ dirClient *dirClient }

// Budgets returns this node's handle on the budgets.
func (dc *dirClient) Budgets() Budgets { return Budgets{dc} }

// Claim submits this node's claim to the directory and returns the allowance granted.
func (b Budgets) Claim(ctx context.Context, claim directory.Claim) (directory.Allowance, error) {
	claim.Holder, claim.Binary = b.dirClient.life, b.Level() >= 2 && claim.Actor == ""
	result, err := b.dirClient.change(ctx, &directory.Command{Claim: &claim})
	if err != nil {
		return directory.Allowance{}, err
	}
	return result.Allowance()
}

// Spending returns the budgets' usage according to the local directory replica.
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

// stampAndSeal encrypts a command for the directory's log. It first stamps a claim with this
// leader's uptime, by which budgets measure their windows.
func (gs *groups) stampAndSeal(dst, data []byte) ([]byte, error) {
	data, err := directory.StampClaim(data, gs.life, gs.uptime())
	if err != nil {
		return nil, err
	}
	return gs.sealDirectory(dst, data)
}
