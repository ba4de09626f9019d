// Package state is the state machine of a shard: the map from record tokens to encrypted records
// that every replica builds from the shard's log.
//
// Create a [Machine] with [New], and pass it each committed log entry, in order, with [Machine.Apply].
// If Apply returns an error the machine has stopped, and must not be read any more. [Machine.Read]
// and [ReadShares] copy records out. A [Watcher] is told which subjects each entry changed. Sweepers
// page through the subjects with [Machine.Expired] and [Machine.Living].
//
// To take a snapshot, call [Machine.Snapshot], write the [View] with [View.WriteTo], and release it.
// The machine keeps applying entries meanwhile. [Machine.Restore] reads such a stream back.
//
// The package never sees a value, a key or a pseudonym. It has no clock, randomness, goroutine or
// I/O, so the same log produces the same map on every replica. DESIGN.md explains the memory layout.
//
// A Machine is safe for concurrent use. Apply, Snapshot and Restore exclude one another. Reads run
// concurrently with them and wait for microseconds.
package state
