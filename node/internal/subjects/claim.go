package subjects

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
)

// Claim turns provisional people into ordinary ones. It needs the action deposit, because it completes a deposit.
func (s *Service) Claim(ctx context.Context, req *api.Request, ids []cloakroom.Pseudonym) (api.Claimed, error) {
	c, entry := req.Caller, req.NewEntry("claim")
	request := policy.Request{Action: actions.Deposit, NoFields: true}
	request.Purpose, entry.Purpose = c.Rules.Purpose(req.Purpose)
	for int(request.Domain)+1 < len(c.Rules.View.Domains) && !c.Grant.Domains.Has(request.Domain) {
		request.Domain++ // any domain of the grant works here: each person's domain is checked later
	}
	entry.Asked, entry.Subjects = len(ids), slices.Clone(ids)
	defer clear(entry.Subjects)
	_, err := c.Authorize(&entry, &request, s.now().Unix())
	if err == nil {
		err = s.access.CheckView(c.Rules, 0)
	}
	if err != nil {
		return api.Claimed{}, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return api.Claimed{}, err
	}
	done, err := s.writer.Claim(ctx, c, ids)
	if err == nil && len(done.Unavailable) == len(ids) {
		err = cloakroom.ErrUnavailable
	}
	if err == nil {
		entry.Subjects = append(append(entry.Subjects[:0], done.IDs...), done.ValueTaken...)
		entry.Found, entry.Missing = len(entry.Subjects), len(ids)-len(entry.Subjects)
	}
	return done, s.gate.Finish(&entry, err)
}
