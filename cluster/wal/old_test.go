package wal

import (
	"errors"
	"fmt"
	"testing"

	"cloakroom"
)

// Opening a log with outdated keys fails with ErrNoKey. That does not retire its identity, and newer keys open it.
func TestOpenWithOutdatedKeysReturnsErrNoKeyAndKeepsTheLog(t *testing.T) {
	conf := config(newFS(t))
	s, err := Create(conf)
	must(t, err)
	must(t, s.StoreLogs(entries(1, 3, 1)))
	must(t, s.Close())
	older := conf
	older.Check = func(uint64, []byte) error { return fmt.Errorf("epoch 2: %w", cloakroom.ErrNoKey) }
	if _, err := Open(older); !errors.Is(err, cloakroom.ErrNoKey) || errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
	s, err = Open(conf)
	must(t, err)
	if got, want := span(replay(t, s)), "1-3, terms [1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	must(t, s.Close())
}
