// Package seal wipes a node's keys on an order to seal the cluster, and gets them back from shares.
//
// [Sealer.Seal] signs an order and sends it to all nodes, where [Sealer.Serve] takes it. Each node stores the
// order and stops. After its restart, [Sealer.Run] shows the order to the others until [Sealer.Lift] ends it.
// DESIGN.md explains the epochs that put orders and unseals in sequence.
//
// The [Unsealer] owns the keyring file, the shares that custodians have given so far, and those from the node's
// share files and share commands. Custodians call [Unsealer.Unseal] with one share at a time. With the last share
// the keyring arrives at [Unsealer.Unsealed]. Shares and keys stay in guarded memory.
//
// Both types are safe for concurrent use.
package seal
