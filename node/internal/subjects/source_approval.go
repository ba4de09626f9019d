package subjects

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/approval"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// loginDigest identifies a person's login at one issuer in a [directory.Target]. The tag is a keyed hash, so the digest
// lets nobody test guesses at the pseudonym.
func loginDigest(id cloakroom.Pseudonym, issuer record.IssuerTag) directory.Digest {
	return securemem.SHA256(slices.Concat(id[:], issuer[:]))
}

// spendApproval uses up the approval by which a login has been moved. A failure does not fail the call, because the
// login has moved. The next move of that login ends the approval anyway.
func (s *Service) spendApproval(ctx context.Context, action approval.Action) {
	if err := approval.Spend(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
		s.log.Warn("an approval was used, but may still be valid", "error", err,
			"next", "look for it with 'cloakroom approvals list', and reject it")
	}
}
