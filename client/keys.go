package client

import (
	"context"
	"net/url"

	"cloakroom/internal/sysapi"
)

// KeysStatus is the state of the data key and of the shares.
type KeysStatus = sysapi.KeysStatus

// ShareSet describes one set of shares.
type ShareSet = sysapi.ShareSet

// RekeyOrder is a request for new shares.
type RekeyOrder = sysapi.RekeyOrder

// RekeyStatus is the state of a [RekeyOrder].
type RekeyStatus = sysapi.RekeyStatus

// ConfirmedShare is the answer to a custodian who has shown a new share.
type ConfirmedShare = sysapi.ConfirmedShare

// KeysStatus returns the progress of a rotation of the data key, and which shares are valid.
func (c *Client) KeysStatus(ctx context.Context) (KeysStatus, error) {
	return invoke(ctx, c, sysapi.KeysShow, none)
}

// RotateKeys starts a rotation of the data key, and does not wait for its end. Check RemovedDisks in
// [Client.KeysStatus] first, because the rotation does not wait for those.
func (c *Client) RotateKeys(ctx context.Context) (KeysStatus, error) {
	return invoke(ctx, c, sysapi.KeysRotate, none)
}

// OpenRekey requests new shares at one node. If the request is approved already, the answer contains the new shares.
func (c *Client) OpenRekey(ctx context.Context, order RekeyOrder) (RekeyStatus, error) {
	return invoke(ctx, c, sysapi.RekeyOpen, order)
}

// ApproveRekey approves [RekeyStatus.Order] with one current share, at the node that has the request. It needs no token.
func (c *Client) ApproveRekey(ctx context.Context, order string, share []byte) (RekeyStatus, error) {
	return invoke(ctx, c, sysapi.RekeyApprove.With(url.Values{"order": {order}}), share)
}

// CancelRekey cancels a request for new shares, and discards new shares that not all custodians have confirmed yet.
func (c *Client) CancelRekey(ctx context.Context) error {
	return invokeOnly(ctx, c, sysapi.RekeyCancel, none)
}

// ConfirmShare shows that a custodian has a new share. It needs no token, and can be repeated.
func (c *Client) ConfirmShare(ctx context.Context, share []byte) (ConfirmedShare, error) {
	return invoke(ctx, c, sysapi.RekeyConfirm, share)
}
