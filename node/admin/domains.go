package admin

import (
	"context"

	"cloakroom/cluster/directory"
)

// Domains lists the domains by number: "default" first.
func (d *Desk) Domains(context.Context) ([]string, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	view := d.cluster.Directory()
	names := make([]string, len(view.Domains))
	for i, domain := range view.Domains {
		names[i] = domain.Name
	}
	return names, nil
}

// CreateDomain creates a domain, which can never be removed. Grants for all domains cover it immediately.
// Other grants do not.
func (d *Desk) CreateDomain(ctx context.Context, name string) error {
	return d.propose(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: name}})
}
