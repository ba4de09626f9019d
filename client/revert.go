package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"cloakroom/internal/sysapi"
)

type (
	// RevertOrder says whose changes to undo.
	RevertOrder = sysapi.RevertOrder
	// RevertBackup names one of several backups of a [RevertOrder].
	RevertBackup = sysapi.RevertBackup
	// Damage describes the changes of one person that a revert undoes.
	Damage = sysapi.Damage
	// Reverted is the answer to a [RevertOrder].
	Reverted = sysapi.Reverted
	// RevertedPerson is the result for one [Damage].
	RevertedPerson = sysapi.RevertedPerson
)

// Revert sends a backup to the operator port, and restores the values of up to 20,000 people from it. If the order names several
// backups, backup has them back to back. Only ctx limits how long it runs. It makes one attempt, and is safe to repeat.
func (c *Client) Revert(ctx context.Context, order RevertOrder, backup io.Reader) (done Reverted, err error) {
	line, err := json.Marshal(order)
	if err != nil {
		return done, err
	}
	call := &call{method: sysapi.BackupsRevert.Method, path: sysapi.BackupsRevert.Path, upload: io.MultiReader(bytes.NewReader(append(line, '\n')), backup)}
	_, to := c.route(ctx, time.Now())
	var body []byte
	resp, err := c.open(ctx, to, call, new(sync.WaitGroup))
	if err == nil {
		defer resp.Body.Close()
		body, err = readReply(resp)
	}
	switch {
	case err != nil:
		return done, fmt.Errorf("revert: %w", c.transportError(ctx, to.base, 0, err))
	case resp.StatusCode != http.StatusOK:
		return done, fmt.Errorf("revert: %w", parseProblem(resp.StatusCode, resp.Header, body, time.Now()))
	}
	if err = decode("revert", body, &done); err == nil && len(done.People) != len(order.People) {
		err = errReply
	}
	return done, err
}
