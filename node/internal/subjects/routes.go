package subjects

import "cloakroom/node/internal/api"

// Routes returns the parts of s that answer each route of the API.
func (s *Service) Routes() api.Routes {
	rights := Rights{s}
	return api.Routes{
		Reader:  s,
		Search:  s.Search,
		Arrange: s.Arrange,
		Events:  s.events.Open,

		Writer:   s,
		Claim:    s.Claim,
		Check:    rights.Check,
		Sources:  s,
		TieBatch: rights.TieBatch,

		Eraser:      s,
		Scheduler:   rights,
		Rights:      rights,
		BlockSource: rights.BlockSource,
		Duplicates:  rights.Duplicates,

		MintGrant: s.MintGrant,
		Holders:   s,

		Schemas:     s,
		LookUpToken: s.LookUpToken,
		BackupState: s.BackupState,
	}
}
