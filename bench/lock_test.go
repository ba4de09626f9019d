package bench

import (
	"testing"

	"cloakroom/securemem"
)

// needsLock skips a test whose nodes could not lock their keys, and says what they need.
func needsLock(t *testing.T) {
	t.Helper()
	if err := (securemem.Config{}).CheckLock(); err != nil {
		t.Skip(err)
	}
}
