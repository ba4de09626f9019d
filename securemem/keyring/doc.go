// Package keyring holds the keys of a cluster. It generates them, derives further keys from them,
// and gives callers ciphers, MACs, signatures and public keys instead of raw keys. Raw keys and
// cipher states exist only in guarded memory ([cloakroom/securemem.Secret]).
//
// [New] generates the keyring of a new cluster. [Keyring.Encode] and [Decode] pass it to another
// node as a blob in guarded memory. [Keyring.SealFile] and [OpenFile] store it on disk, encrypted to
// the recovery recipient. Each version of a keyring holds the hash of the previous one.
//
// To encrypt, call [Keyring.Sealing]. It returns a cipher with its epoch (which data key) and its
// sealing number (which key derived from the data key). Store both numbers with the message, and pass
// them to [Keyring.Opening] to decrypt it.
//
// A Keyring is safe for concurrent use and prints as "[secret]". Close it before its Memory.
package keyring
