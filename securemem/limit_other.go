//go:build !linux

package securemem

import "math"

// lockable reports no limit. Systems other than Linux have no portable way to query it, so a
// limit shows only when a mapping fails.
func lockable(int) int64 { return math.MaxInt64 }
