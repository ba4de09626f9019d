package peer

import (
	"fmt"
	"sync/atomic"
)

// refusal is the reason for refusing a connection. The numbers are part of the protocol.
type refusal uint8

const (
	admitted refusal = iota
	refusedMalformed
	refusedCluster
	refusedNode
	refusedIncarnation
	refusedIdentity
	refusedMember
	refusedReplica
	refusedGroup
	refusedGeneration
	refusedSource
	refusedTooMany
	refusedKey
	refusedBoot
	refusedProof
	refusedSealed
	refusedEnding
	refusedLineage
	// These are never sent, because there is no working connection to send them on.
	refusedTLS
	refusedSlow
	refusedGone
	refusals // the number of values above
)

// reason returns the text for logs and for the labels of the counters.
func (r refusal) reason() string {
	return [refusals]string{
		admitted:           "admitted",
		refusedMalformed:   "malformed handshake",
		refusedCluster:     "another cluster",
		refusedNode:        "another node was wanted",
		refusedIncarnation: "another life of the node was wanted",
		refusedIdentity:    "not the node its certificate names",
		refusedMember:      "not a member, or not with this life",
		refusedReplica:     "no such replica here",
		refusedGroup:       "replica of another group",
		refusedGeneration:  "another generation of the group",
		refusedSource:      "source replica not known there",
		refusedTooMany:     "too many connections",
		refusedKey:         "another TLS key than the registered one",
		refusedBoot:        "its folder was copied or rolled back",
		refusedProof:       "no proof that it has the keys of the cluster",
		refusedSealed:      "it is sealed, and cannot tell who is a member",
		refusedEnding:      "it is about to end",
		refusedLineage:     "the two nodes went on from different recoveries",
		refusedTLS:         "TLS failed",
		refusedSlow:        "handshake too slow",
		refusedGone:        "gone during the handshake",
	}[r]
}

// known reports whether a peer may send r.
func (r refusal) known() bool { return r > admitted && r < refusedTLS }

// transient reports whether r is expected while a node starts or stops: one side does not know the
// other's new state yet, and the dialler retries.
func (r refusal) transient() bool {
	switch r {
	case refusedIncarnation, refusedMember, refusedReplica, refusedGeneration, refusedSource, refusedSealed, refusedEnding:
		return true
	}
	return false
}

// Error makes a refusal an error that wraps [ErrRefused].
func (r refusal) Error() string { return r.reason() }
func (r refusal) Unwrap() error { return ErrRefused }

// refusedBy is a refusal that came from the other side.
type refusedBy struct{ refusal }

func (r refusedBy) Error() string { return fmt.Sprintf("refused by the peer: %s", r.reason()) }
func (r refusedBy) Unwrap() error { return r.refusal }

type refusalCounts [refusals]atomic.Uint64

// byReason returns the counts that are not zero.
func (c *refusalCounts) byReason() map[string]uint64 {
	out := map[string]uint64{}
	for r := range c {
		if n := c[r].Load(); n > 0 {
			out[refusal(r).reason()] = n
		}
	}
	return out
}
