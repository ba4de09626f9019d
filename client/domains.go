package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Domains lists the domains that pseudonyms belong to, "default" first.
func (c *Client) Domains(ctx context.Context) ([]string, error) {
	var list struct{ Domains []string }
	return list.Domains, c.getJSON(ctx, "list domains", "/v1/sys/domains", &list)
}

// CreateDomain creates a domain. A domain cannot be removed.
func (c *Client) CreateDomain(ctx context.Context, name string) error {
	return c.postJSON(ctx, "create domain", "/v1/sys/domains", sysapi.CreateDomain{Name: name}, nil)
}
