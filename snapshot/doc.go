// Package snapshot defines the format in which a replica's state is written to disk or sent to another
// node. A snapshot has three parts: a public header, the state as an age stream (age-encryption.org/v1)
// encrypted to the post-quantum snapshot identity of its key epoch, and the cluster's signature over
// both. docs/reference/storage-format.md has the byte table.
//
// To write one, call [NewWriter] with a [Header] that gives the length of the state, write the state, and
// call [Writer.Close], which signs it. To read one, call [NewReader] with the expected [Origin] and read
// to the end. The signature is checked last, so do not use the state before Read has returned io.EOF.
//
// Writer and Reader each hold two chunks of 64 KiB in memory, and open no file or connection. The
// package never sees a keyring: recipient, identity, signer and verifier come in through [Seal] and
// [Open]. Nor does it see a value, since the records in a state are already encrypted.
//
// A Writer or Reader is not safe for concurrent use; the package's functions are.
package snapshot
