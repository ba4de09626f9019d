// Package securemem manages the memory that must not be readable from outside the process: keys and
// cipher states, request and reply buffers, and the arena of encrypted records. All of it lies outside
// the Go heap, and is wiped when it is freed. The package knows nothing about records or keyrings.
//
//	keys    secretmem or memguard, under 1 MiB             Secret, AEAD, Block
//	pool    secretmem or memguard, up to 64 MiB            Pool, Buffer
//	arena   encrypted records; locked if the limit allows  Arena, Slab
//	plain   ciphertext only, never locked                  MapPlain
//
// A node calls [Open] once, and then [Memory.Harden]. It keeps its keys in a [Secret], [AEAD] or [Block].
// A request takes a [Buffer] from the [Pool] for its plaintext, works on it inside [Do], and releases
// it. Each shard stores its records in a [Slab], which takes memory from the shared [Arena].
// [Memory.Close] wipes and unmaps everything.
//
// Everything is safe for concurrent use except [Slab] and [Buffer], which document their own rules.
package securemem
