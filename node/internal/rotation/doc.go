// Package rotation replaces the cluster's data key and its shares while it serves.
//
// The directory holds the phase of a key rotation. On every node a [Rotator] does that node's part of the phase,
// and the one on the directory's leader starts the next phase when all nodes are done. DESIGN.md says why each
// phase is safe. Call [Rotator.Sync] once the directory is up, and then run [Rotator.Run] and [Rotator.Rewrap].
// Values pass only through the record codec's guarded memory.
//
// For new shares, a custodian opens an order at one node's [Rekeyer], and as many current shares as an unseal takes
// approve it there. That node makes the new shares, and the directory keeps them, encrypted to their custodians. They
// come into force when each has been shown to any node. Shares are only compared with their hashes, so no node
// combines the old secret.
//
// Both types are safe for concurrent use.
package rotation
