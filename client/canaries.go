package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Canary is an invented person whose readers are reported or suspended.
type Canary = sysapi.Canary

// Canaries lists the canaries, without their pseudonyms.
func (c *Client) Canaries(ctx context.Context) ([]Canary, error) {
	list, err := invoke(ctx, c, sysapi.CanariesList, none)
	return list.Canaries, err
}

// AddCanary marks a stored person as a canary, or changes what that canary does.
func (c *Client) AddCanary(ctx context.Context, id string, canary Canary) error {
	return invokeOnly(ctx, c, sysapi.CanariesAdd, sysapi.AddCanary{Subject: id, Canary: canary})
}

// RemoveCanary makes a canary an ordinary person again. The person stays stored.
func (c *Client) RemoveCanary(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.CanariesRemove.For(name), none)
}
