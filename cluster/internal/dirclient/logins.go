package dirclient

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// maxLoginChanges is how many changes of logins a node has in flight. A rush of sign-ups must leave room in the
// leader's queue for the debits that pages wait for.
const maxLoginChanges = maxBatch

// SetLogins commits a change of the links of logins. It does not wait until the local replica has it.
func (dc *Client) SetLogins(ctx context.Context, change directory.SetLogins) error {
	select {
	case dc.loginChanges <- struct{}{}:
		defer func() { <-dc.loginChanges }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, ctx.Err())
	}
	result, err := dc.Change(ctx, &directory.Command{SetLogins: &change})
	if err != nil {
		return err
	}
	return result.Err()
}
