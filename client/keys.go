package client

import (
	"context"
	"net/http"
	"net/url"

	"cloakroom/internal/sysapi"
)

// KeysStatus is the state of the data key and of the shares.
type KeysStatus = sysapi.KeysStatus

// ShareSet describes one set of shares.
type ShareSet = sysapi.ShareSet

// RekeyOrder asks for new shares.
type RekeyOrder = sysapi.RekeyOrder

// RekeyStatus is the state of a [RekeyOrder].
type RekeyStatus = sysapi.RekeyStatus

// ConfirmedShare is the answer to a custodian who has shown a new share.
type ConfirmedShare = sysapi.ConfirmedShare

// KeysStatus returns how far a rotation of the data key is, and which shares are in force.
func (c *Client) KeysStatus(ctx context.Context) (s KeysStatus, err error) {
	err = c.getJSON(ctx, "show keys", "/v1/sys/keys", &s)
	return s, err
}

// RotateKeys starts a rotation of the data key, and does not wait for its end.
func (c *Client) RotateKeys(ctx context.Context) (s KeysStatus, err error) {
	answer, err := c.do(ctx, &call{verb: "rotate keys", method: http.MethodPost, path: "/v1/sys/keys/rotate"})
	if err == nil {
		err = decode("rotate keys", answer.body, &s)
	}
	return s, err
}

// OpenRekey opens an order for new shares at one node. If it is approved already, the answer has the new shares.
func (c *Client) OpenRekey(ctx context.Context, order RekeyOrder) (s RekeyStatus, err error) {
	err = c.postJSON(ctx, "order new shares", "/v1/sys/keys/rekey", order, &s)
	return s, err
}

// ApproveRekey gives that node one current share for [RekeyStatus.Order]. It needs no token.
func (c *Client) ApproveRekey(ctx context.Context, order string, share []byte) (s RekeyStatus, err error) {
	err = c.giveShare(ctx, &call{verb: "approve new shares", path: "/v1/sys/keys/rekey/shares", query: url.Values{"order": {order}}.Encode()}, share, &s)
	return s, err
}

// CancelRekey drops an order, and new shares that are not in force yet.
func (c *Client) CancelRekey(ctx context.Context) error {
	_, err := c.do(ctx, &call{verb: "cancel new shares", method: http.MethodDelete, path: "/v1/sys/keys/rekey"})
	return err
}

// ConfirmShare shows that a custodian has a new share. It needs no token, and can be repeated.
func (c *Client) ConfirmShare(ctx context.Context, share []byte) (s ConfirmedShare, err error) {
	err = c.giveShare(ctx, &call{verb: "confirm share", path: "/v1/sys/keys/confirm", repeat: true}, share, &s)
	return s, err
}
