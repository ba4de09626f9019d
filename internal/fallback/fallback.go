// Package fallback marks the context of a caller that can show labels in place of names.
// The client does not make such a caller's reads wait for an outage that it knows of.
package fallback

import "context"

type key struct{}

// With returns a context whose caller has a fallback.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Has reports whether ctx comes from [With].
func Has(ctx context.Context) bool { return ctx.Value(key{}) != nil }
