package store

import (
	"errors"
	"testing"

	"cloakroom"
)

func TestTryStopsAtSuccessAFinalErrorOrItsLimit(t *testing.T) {
	for name, results := range map[string][]error{
		"success":     {nil},
		"a retry":     {ErrChanged, nil},
		"final error": {ErrChanged, cloakroom.ErrDenied},
		"limit":       {ErrChanged, ErrChanged, cloakroom.ErrStaleSchema},
	} {
		calls := 0
		err := Try(3, Retryable, func() error {
			calls++
			return results[min(calls, len(results))-1]
		})
		if want := results[len(results)-1]; calls != len(results) || !errors.Is(err, want) {
			t.Errorf("%s: got %v after %d calls, want %v after %d", name, err, calls, want, len(results))
		}
	}
}
