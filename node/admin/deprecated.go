package admin

import "cloakroom/securemem"

// Deprecated: use [Service].
type (
	Desk   = Service
	Tokens = Service
)

// Deprecated: use s itself.
func TokensOf(s *Service) *Service { return s }

// Deprecated: use [GenerateToken].
func DrawToken(memory *securemem.Memory) (*securemem.Secret, error) { return GenerateToken(memory) }
