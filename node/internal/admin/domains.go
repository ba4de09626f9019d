package admin

import (
	"context"

	"cloakroom/cluster/directory"
)

// Domains lists the domains by number: "default" first.
func (s *Service) Domains(context.Context) ([]string, error) {
	view := s.cluster.Directory()
	names := make([]string, len(view.Domains))
	for i, domain := range view.Domains {
		names[i] = domain.Name
	}
	return names, nil
}

// CreateDomain creates a domain, which can never be removed. Grants for all domains cover it immediately.
// Other grants do not.
func (s *Service) CreateDomain(ctx context.Context, name string) error {
	return s.propose(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: name}})
}
