// Package receiptkey computes the id under which a signing key appears in receipts. Nodes and the Go client share it.
package receiptkey

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// ID returns the id of a public key in one history of a cluster. The first history is named after the cluster, and a
// receipt of 0.12.0 or older names none.
//
// A restored copy has the original's keys, but gives them other ids. So its receipts fail with the original's list of
// keys, even in a program that knows nothing of histories.
func ID(key []byte, cluster, history string) string {
	if history == cluster {
		history = ""
	}
	sum := sha256.Sum256(slices.Concat(key, []byte(history))) // not secret: a public key
	return hex.EncodeToString(sum[:8])
}
