package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Domains lists the domains that pseudonyms belong to, "default" first.
func (c *Client) Domains(ctx context.Context) ([]string, error) {
	list, err := invoke(ctx, c, sysapi.DomainsList, none)
	return list.Domains, err
}

// CreateDomain creates a domain. A domain cannot be removed.
func (c *Client) CreateDomain(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.DomainsCreate, sysapi.Domain{Name: name})
}
