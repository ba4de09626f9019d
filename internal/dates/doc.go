// Package dates reads and writes times and durations: durations with days, weeks and years, the 32-bit times
// in records, and the messages about wrong clocks and expiring certificates. It reads no clock.
package dates
