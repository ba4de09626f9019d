// Package keyring holds the keys of a cluster. It generates them, derives further keys from them,
// and gives callers ciphers, MACs, signatures and public keys instead of raw keys. Raw keys and
// cipher states exist only in guarded memory ([cloakroom/securemem.Secret]).
//
// [New] generates the keyring of a new cluster. [Keyring.Encode] and [Decode] pass it to another
// node as a blob in guarded memory. [Keyring.SealFile] and [OpenFile] store it on disk, encrypted to
// the recovery recipient. Each version of a keyring holds the hash of the previous one.
//
// To encrypt, call [Keyring.Sealing]. It returns a cipher with its epoch (which data key) and its
// subkey number (which key derived from the data key). Store both numbers with the message, and pass
// them to [Keyring.Opening] to decrypt it.
//
// [Keyring.Stage], [Keyring.Switch] and [Keyring.Retire] rotate the data key. The active epoch is the
// one that encrypts.
//
// # The keys
//
// The roots of this tree are random, and the keyring stores them. Their children are derived with HKDF.
//
//	index key                 never rotates
//	├── token key             one per field: turns a pseudonym into a record token
//	├── slot key              assigns pseudonyms to slots
//	├── source key            turns a source into its handle
//	└── pepper                keys the derivations of slow fields
//	cluster key               comes with [Keyring.Replace]; until then the index key is the parent
//	├── member key            proves to other nodes that this one has the keys
//	├── log key               signs the checksums of Raft logs
//	└── audit and actor keys  one each per month: hide people and actors in the audit log
//	data key                  one per epoch
//	├── subkey                one per subkey number: encrypts messages
//	└── directory key         encrypts the directory's log
//	request key               keys the MACs of requests
//	└── browser grant keys    one encrypts grants, and one hashes their subjects
//	credential key            keys the MACs of credentials
//	signing key               signs with Ed25519
//	CA key                    signs the certificates of nodes
//	└── API CA key            signs their P-256 certificates for the API port
//	snapshot identity         one per epoch: decrypts snapshots
//
// DESIGN.md gives the exact derivations.
//
// A Keyring is safe for concurrent use and prints as "[secret]". Close it before its Memory.
package keyring
