package dates

import (
	"math"
	"time"
)

// Records hold times as Unix seconds in 32 bits. The time 0 means never or unknown.

// Passed reports whether expiry, in Unix seconds, has passed at now, in Unix milliseconds.
func Passed(expiry uint32, now uint64) bool {
	return expiry != 0 && uint64(expiry)*1000 <= now
}

// Outlasts reports whether expiry a is later than expiry b.
func Outlasts(a, b uint32) bool { return b != 0 && (a == 0 || a > b) }

// UnixAfter returns the time d after now, or the latest time that fits.
func UnixAfter(now time.Time, d time.Duration) uint32 {
	return uint32(min(now.Add(d).Unix(), math.MaxUint32))
}

// FromUnix converts Unix seconds to a time, and 0 to the zero time.
func FromUnix(seconds uint32) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0).UTC()
}
