// Package snapshot owns the format in which a replica's state goes to disk or to
// another node. A snapshot has three parts: a public header, the state as an age
// stream (age-encryption.org/v1) encrypted to the post-quantum snapshot identity
// of its key epoch, and the cluster's signature over both. format.go has the byte
// table.
//
// It writes and reads streams, in both directions with two chunks of 64 KiB
// in memory, and opens no file and no connection. It never sees a keyring:
// recipient, identity, signer and verifier come in through [Seal] and [Open].
// Nor does it see a value: the records of a state are sealed before they get
// here.
//
// A Writer and a Reader serve one goroutine each; the functions are safe for
// concurrent use.
package snapshot
