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

// Gate is the former name of [Authorizer].
//
// Deprecated: Use Authorizer.
type Gate = Authorizer

// NewGate is the former name of [NewAuthorizer].
//
// Deprecated: Use NewAuthorizer.
func NewGate(cfg Config) *Authorizer { return NewAuthorizer(cfg) }
