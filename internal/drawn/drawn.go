// Package drawn lets a client say when it drew a request's idempotency key and pseudonyms at random. The people whom
// that request creates cannot have existed earlier, so their reports leave out older gaps in the audit logs.
package drawn

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Header has the value "at=UNIX_MS, age=MS": the time by the client's clock, and how long before this attempt that
// was. The age stays right if the client's clock is wrong. The time stays right if a proxy delays or repeats the
// attempt.
const Header = "Cloakroom-Drawn"

// Format returns the value of [Header] for an attempt that begins now.
func Format(at time.Time) string {
	return fmt.Sprintf("at=%d, age=%d", at.UnixMilli(), time.Since(at).Milliseconds())
}

// Parse returns the earlier of the two times that a value of [Header] gives for a request that arrives now. It returns
// the zero time for a malformed value.
func Parse(value string, now time.Time) time.Time {
	first, second, _ := strings.Cut(value, ", ")
	at, hasAt := member(first, "at=")
	age, hasAge := member(second, "age=")
	earlier := min(at, now.UnixMilli()-age)
	if !hasAt || !hasAge || earlier <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(earlier)
}

// member returns the number that follows prefix. It is not negative.
func member(text, prefix string) (_ int64, ok bool) {
	digits, found := strings.CutPrefix(text, prefix)
	n, err := strconv.ParseUint(digits, 10, 62)
	return int64(n), found && err == nil
}

type contextKey struct{}

// At returns a context that makes the Go client send [Header]. Use it only for a request whose key and pseudonyms were
// all drawn at or after t.
func At(ctx context.Context, t time.Time) context.Context {
	return context.WithValue(ctx, contextKey{}, t)
}

// From returns the time that was given to [At].
func From(ctx context.Context) (_ time.Time, ok bool) {
	t, ok := ctx.Value(contextKey{}).(time.Time)
	return t, ok
}
