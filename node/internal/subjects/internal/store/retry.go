package store

import (
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
)

// MaxRetries limits how often a request is retried because the schema or the subject changed between
// authorization and execution in the shard.
const MaxRetries = 10

// ErrChanged means that the shard's state differs from the one that the write was prepared for: the
// pseudonym is a secondary pseudonym, a handle was bound, or the subject has gone. Nothing was written, and the write
// is retried. A caller sees this error only after MaxRetries retries.
var ErrChanged = fmt.Errorf("the subject is elsewhere: %w", cloakroom.ErrConflict)

// Retryable reports whether a command was refused because the schema, the subject or the data key changed after it
// was built. Nothing was written, and another attempt may succeed.
func Retryable(err error) bool {
	return errors.Is(err, cloakroom.ErrStaleSchema) || errors.Is(err, ErrChanged) || errors.Is(err, command.ErrOldEpoch)
}

// Try calls attempt until it returns an error that is not retryable, or nil, but at most tries times. It returns the
// last result.
func Try(tries int, retryable func(error) bool, attempt func() error) error {
	err := attempt()
	for try := 1; try < tries && err != nil && retryable(err); try++ {
		err = attempt()
	}
	return err
}
