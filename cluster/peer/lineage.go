package peer

import (
	"bytes"
	"context"
)

// Lineage names the recovery that a node's cluster went on from. Of two the greater one is
// the newer. It is zero in a cluster that never had one, and then no handshake carries it.
type Lineage [28]byte

// appendTo adds it to a hello or an answer, unless it is zero.
func (l *Lineage) appendTo(dst []byte) []byte {
	if *l == (Lineage{}) {
		return dst
	}
	return append(dst, l[:]...)
}

// lineage reads one, if more than the proof is left.
func (in *input) lineage() (l Lineage) {
	if len(in.rest) > proofBytes {
		in.fixed(l[:])
		in.bad = in.bad || l == Lineage{}
	}
	return l
}

// lineage returns what this node says on a connection of that kind.
func (p *Port) lineage(k kind) (own Lineage, known bool) {
	if p.cfg.Lineage == nil || !k.proves() {
		return own, false
	}
	return p.cfg.Lineage()
}

// akin holds what a node with the keys has said against this node's own lineage. One that
// says none may be new to the cluster; if it is not, it finds the difference itself.
func (p *Port) akin(k kind, node string, said Lineage) refusal {
	own, known := p.lineage(k)
	if !known || said == own || said == (Lineage{}) {
		return admitted
	}
	if bytes.Compare(said[:], own[:]) > 0 {
		p.cfg.Superseded(node)
	}
	return refusedLineage
}

// Herald shakes hands with the node of this cluster at addr, so that it hears of the lineage, and
// hangs up. Its key need not be the registered one: a new node may have its name.
func (p *Port) Herald(ctx context.Context, addr string) {
	if l, err := p.dial(ctx, addr, hello{kind: newcomer, anyKey: true}); err == nil {
		l.cut(errFinished)
	}
}
