//go:build !unix

package node

import "math"

// openFileLimit returns a number that is never reached, because this system has no such limit.
func openFileLimit() int { return math.MaxInt32 }
