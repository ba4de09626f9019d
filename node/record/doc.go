// Package record encrypts values into records, decrypts them, and derives record tokens from
// pseudonyms. It is the only package that sees values and keys together. It also defines the formats of
// records and of encrypted command batches, validates values, and masks them. It knows nothing about
// callers, grants or storage.
//
// [New] returns a [Codec], which does the cryptography. To write a value, call [Check], derive its
// record token with [Codec.Token], and encrypt it with [Codec.Seal]. To read, derive the tokens with
// [Codec.Tokens], decrypt the records with an [Opener], and call [Mask] if needed.
//
// The package retains no values. They live in the caller's guarded memory and, during encryption, in a
// pad: a scratch buffer of guarded memory that is wiped before the call returns. Values are always
// byte slices, because a string can neither be wiped nor be kept off the heap. No error, log line or
// panic of this package contains a value, a token or a key.
//
// Everything but an Opener is safe for concurrent use. Callers wrap a whole request in
// [cloakroom/securemem.Do]. Allocation is slow there, so reads do not allocate.
package record
