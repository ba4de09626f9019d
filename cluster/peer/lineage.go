package peer

import (
	"bytes"
	"context"
)

// Lineage identifies the latest recovery of a node's cluster. A newer lineage compares greater, byte by
// byte. It is zero in a cluster that was never recovered, and handshakes then omit it.
type Lineage [28]byte

// appendTo appends l to a hello or an answer, unless l is zero.
func (l *Lineage) appendTo(dst []byte) []byte {
	if *l == (Lineage{}) {
		return dst
	}
	return append(dst, l[:]...)
}

// lineage reads the optional lineage, which is present if more than the proof remains.
func (in *input) lineage() (l Lineage) {
	if len(in.rest) > proofBytes {
		in.fixed(l[:])
		in.bad = in.bad || l == Lineage{}
	}
	return l
}

// lineage returns the lineage that this node sends on a connection of kind k, and whether it has one.
func (p *Port) lineage(k kind) (own Lineage, known bool) {
	if p.cfg.Lineage == nil || !k.needsProof() {
		return own, false
	}
	return p.cfg.Lineage()
}

// compareLineage keeps the nodes from before and after a recovery of the cluster apart. It refuses a peer whose
// [Lineage] differs from this node's, and calls Config.Superseded if the peer's recovery is the later one.
// A peer that sent none is admitted, because it may be new to the cluster. If it is an old member instead,
// it finds this node's lineage in the same handshake, and refuses the connection itself.
func (p *Port) compareLineage(k kind, node string, said Lineage) refusal {
	own, known := p.lineage(k)
	if !known || said == own || said == (Lineage{}) {
		return admitted
	}
	if bytes.Compare(said[:], own[:]) > 0 {
		p.cfg.Superseded(node)
	}
	return refusedLineage
}

// AnnounceLineage completes a handshake with the node at addr and hangs up, so that the node learns this node's
// lineage. The node's TLS key need not be the registered one, because a new node may have taken its name.
func (p *Port) AnnounceLineage(ctx context.Context, addr string) {
	if l, err := p.dial(ctx, addr, hello{kind: newcomer, anyKey: true}); err == nil {
		l.cut(errFinished)
	}
}
