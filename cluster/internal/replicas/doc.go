// Package replicas starts this node's replicas, and owns their logs on disk. Its callers decide when a
// replica runs.
//
//   - The [Manager] guarantees that no identity starts empty twice. For recoveries it also reads a log outside
//     of any group, as a [Copy].
//   - [Manager.RunCleanup] removes erased values from the disk, and [Epochs] removes old key epochs.
//   - [Transfers] streams encrypted snapshots for a backup from the leaders, one piece for each call, so
//     neither node buffers them.
//
// All are safe for concurrent use, but only one goroutine at a time may start and stop the replicas of a group.
package replicas
