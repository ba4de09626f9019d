package keyring

import (
	"encoding/binary"
	"fmt"
	"hash"
	"sync"
	"sync/atomic"

	"cloakroom/securemem"
)

// RequestMAC writes to dst the HMAC-SHA-256 of context and parts under the request key. Each of them
// is prefixed with its length (8 bytes, big-endian), so different lists never form the same message.
func (k *Keyring) RequestMAC(dst *[32]byte, context string, parts ...[]byte) {
	k.request.sum(dst, context, parts)
}

// CredentialMAC writes to dst the HMAC-SHA-256 of tokenHash under the credential key, length-prefixed
// like [Keyring.RequestMAC]. tokenHash is the SHA-256 of a bearer token. Taking the hash lets the
// founder of a cluster name its first principals before a credential key exists.
func (k *Keyring) CredentialMAC(dst *[32]byte, tokenHash *[32]byte) {
	k.creds.sum(dst, "credential", [][]byte{tokenHash[:]})
}

// SourceMAC writes to dst the HMAC-SHA-256 of context and parts under the source key, length-prefixed
// like [Keyring.RequestMAC]. The parts may be in guarded memory, and no copy of them remains.
func (k *Keyring) SourceMAC(dst *[32]byte, context string, parts ...[]byte) {
	k.source.sum(dst, context, parts)
}

// MemberMAC writes to dst the HMAC-SHA-256 of statement under the member key, length-prefixed like
// [Keyring.RequestMAC]. Only [Keyring.Replace] changes the result. A node uses it to
// prove that it has the keys, and not just a certificate.
func (k *Keyring) MemberMAC(dst *[32]byte, statement []byte) {
	k.member.sum(dst, "connection", [][]byte{statement})
}

// LogMAC writes to dst the HMAC-SHA-256 of a log checksum under the log key. Only [Keyring.Replace]
// changes the result.
func (k *Keyring) LogMAC(dst *[32]byte, sum *[32]byte) {
	k.logs.sum(dst, "log", [][]byte{sum[:]})
}

// MembersMAC writes to dst the HMAC-SHA-256 of a node's saved list of members. It uses the member key if the
// keys were replaced, and otherwise the source key, as older releases do.
func (k *Keyring) MembersMAC(dst *[32]byte, list []byte) {
	m := k.source
	if k.ring.Load().replaced() {
		m = k.member
	}
	m.sum(dst, "members", [][]byte{list})
}

// PepperMAC writes to dst the HMAC-SHA-256 of context and message under the pepper of slow fields,
// length-prefixed like [Keyring.RequestMAC]. The result is the same in every version of the keyring.
func (k *Keyring) PepperMAC(dst *[32]byte, context string, message []byte) {
	k.pepper.sum(dst, context, [][]byte{message})
}

// mac computes HMAC-SHA-256 under one key; see moveHMAC. It has several HMAC states (lanes), so that callers can work
// in parallel. Each lane serves one caller at a time.
type mac struct {
	next  atomic.Uint32
	lanes [4]macLane
}

type macLane struct {
	state *securemem.Secret // scratch space, followed by the moved HMAC

	mu  sync.Mutex
	sha hash.Hash // points into state
}

// newMAC builds a mac under a key of the ring. The caller calls collector.Soon afterwards.
func newMAC(mem *securemem.Memory, key *securemem.Secret) (m *mac, err error) {
	key.Use(func(key []byte) { m, err = buildMAC(mem, key) })
	return m, err
}

// buildMAC builds a mac under a raw key. It is called inside securemem.Do.
func buildMAC(mem *securemem.Memory, key []byte) (*mac, error) {
	m := new(mac)
	for i := range m.lanes {
		lane := &m.lanes[i]
		var err error
		if lane.state, err = mem.NewSecret(macScratch + movedHMACBytes); err == nil {
			lane.state.Use(func(b []byte) { lane.sha, err = moveHMAC(b[macScratch:], key) })
		}
		if err != nil {
			m.destroy()
			return nil, fmt.Errorf("new mac: %w", err)
		}
	}
	return m, nil
}

// macScratch is the size of the scratch space that keeps a length, a context or a sum off the heap.
const macScratch = 64

// destroy wipes the lanes. m may be nil or partly built.
func (m *mac) destroy() {
	if m == nil {
		return
	}
	for i := range m.lanes {
		if s := m.lanes[i].state; s != nil {
			s.Destroy()
		}
	}
}

// sum writes to dst the HMAC of context and parts. Each is prefixed with its length, so that different lists never form
// the same message.
func (m *mac) sum(dst *[32]byte, context string, parts [][]byte) {
	lane := &m.lanes[m.next.Add(1)%uint32(len(m.lanes))]
	lane.mu.Lock()
	defer lane.mu.Unlock()
	lane.state.Use(func(b []byte) {
		scratch := b[:0:macScratch]
		lane.sha.Write(binary.BigEndian.AppendUint64(scratch, uint64(len(context))))
		lane.sha.Write(append(scratch, context...))
		for _, p := range parts {
			lane.sha.Write(binary.BigEndian.AppendUint64(scratch, uint64(len(p))))
			lane.sha.Write(p)
		}
		copy(dst[:], lane.sha.Sum(scratch))
		lane.sha.Reset() // also drops the last block of the message
	})
}
