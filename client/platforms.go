package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// Platform is a trusted issuer of workloads' JWTs.
type Platform = sysapi.Platform

// PlatformResult is the answer to [Client.SetPlatform].
type PlatformResult = sysapi.PlatformResult

// PlatformList is the answer to [Client.Platforms].
type PlatformList = sysapi.PlatformList

// PlatformStatus is a stored platform.
type PlatformStatus = sysapi.PlatformStatus

// JWTRefusal says how often a node has refused JWTs for one reason.
type JWTRefusal = sysapi.JWTRefusal

// Platforms lists the platforms, and why the nodes have recently refused JWTs.
func (c *Client) Platforms(ctx context.Context) (PlatformList, error) {
	return invoke(ctx, c, sysapi.PlatformsList, none)
}

// SetPlatform adds or changes a platform. It returns [cloakroom.ErrApproval] until a second person has agreed.
func (c *Client) SetPlatform(ctx context.Context, p Platform) (PlatformResult, error) {
	return invoke(ctx, c, sysapi.PlatformsSet, p)
}

// RemovePlatform returns when no node accepts the JWTs of a platform.
func (c *Client) RemovePlatform(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PlatformsRemove.For(name), none)
}
