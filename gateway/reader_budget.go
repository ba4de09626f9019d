package gateway

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/budgetkey"
)

// budgetKey returns the keyed hash of a login under which its reader's budgets count.
func (r *keyring) budgetKey(source client.Source) string {
	keys, _ := r.live()
	mac := hmac.New(sha256.New, keys[0].budgetSecret())
	fmt.Fprintf(mac, "%q %q", source.Issuer, source.Subject)
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// olderNodePause is how long the gateway sends no budget keys after a node has refused one.
const olderNodePause = time.Minute

// readerCalls makes calls on behalf of readers. It is safe for concurrent use.
type readerCalls struct {
	refused atomic.Pointer[time.Time] // when a node last refused a budget key
}

// do runs call for an actor, with their budget key unless that is "". A node up to 0.11.0 refuses
// the key, so do then repeats the call without it.
func (c *readerCalls) do(ctx context.Context, actor, key string, call func(context.Context) error) error {
	ctx = client.WithActor(ctx, actor)
	refused := c.refused.Load()
	paused := refused != nil && time.Since(*refused) < olderNodePause
	if key == "" || paused {
		return call(ctx)
	}
	err := call(budgetkey.With(ctx, key))
	if !refusesBudgetKey(err) {
		return err
	}
	c.refused.Store(new(time.Now()))
	return call(ctx)
}

func refusesBudgetKey(err error) bool {
	problem, answered := errors.AsType[*client.Problem](err)
	return answered && errors.Is(err, cloakroom.ErrMalformed) && strings.HasPrefix(problem.Detail, "header Cloakroom-Actor-Encoded")
}
