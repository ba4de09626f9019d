// Package budgetkey lets the gateway count a reader's budget under another name than the audit log has. The key
// stays the same when a reader erases themselves and signs up again, while their pseudonym does not.
//
// It follows the actor in the header Cloakroom-Actor-Encoded. A header of its own would let the users of a proxy, which
// sets or removes only the two released headers, choose their own budget.
package budgetkey

import "context"

// Separator stands between the encoded actor and the key. No encoder writes it.
const Separator = "%%"

type contextKey struct{}

// With returns a context whose calls count against the actor budgets of key, which needs no encoding in a URL.
func With(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, contextKey{}, key)
}

// From returns the key of a context, or "".
func From(ctx context.Context) string {
	key, _ := ctx.Value(contextKey{}).(string)
	return key
}
