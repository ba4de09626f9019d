package client

import (
	"context"
	"errors"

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
	result, err := invoke(ctx, c, sysapi.PlatformsSet, p)
	if (p.Audience != "" || p.Claim != "") && isUnknownMember(err) { // nodes up to 0.11.0
		err = errors.New("the node that was asked runs an older program, " +
			"and a platform's audience and claim need level 10: " +
			"update every node, then run 'cloakroom settings set level 10'")
	}
	return result, err
}

// RemovePlatform returns when no node accepts the JWTs of a platform.
func (c *Client) RemovePlatform(ctx context.Context, name string) error {
	return invokeOnly(ctx, c, sysapi.PlatformsRemove.For(name), none)
}

// explainWorkloadRefusal rewords the error of a node up to 0.10.0, which knows no workloads.
func explainWorkloadRefusal(workload string, err error) error {
	if workload != "" && isUnknownMember(err) {
		return errors.New("the node that was asked runs an older program, which knows no workloads: update every node first")
	}
	return err
}
