package admin

// Deprecated: use [Service].
type (
	Desk   = Service
	Tokens = Service
)

// Deprecated: use s itself.
func TokensOf(s *Service) *Service { return s }
