package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

type savedPiece struct {
	backup.Piece
	data []byte
}

// takePieces saves each file of a node's log in two pieces.
func (h *testNode) takePieces(name string) (pieces []savedPiece) {
	list := h.node.Backups().ListAudit(h.t.Context())
	for _, f := range slices.DeleteFunc(list.Files, func(f sysapi.AuditFile) bool { return f.Node != name }) {
		order := sysapi.AuditPieceOrder{File: f, Epoch: list.Epoch}
		for _, order.File.Size = range []int64{f.Size - 10, f.Size} {
			p, err := h.node.Backups().TakeAudit(h.t.Context(), order)
			if err != nil {
				h.t.Fatal(err)
			}
			pieces = append(pieces, savedPiece{backup.Piece{Node: name, File: f.ID(), From: order.From, To: p.To}, p.Data})
			order.From, order.Saved, order.Tag = p.To, p.To, p.Tag
		}
	}
	return pieces
}

func (h *testNode) returnPiece(p savedPiece) error {
	return h.node.Backups().ReturnAudit(h.t.Context(), p.Piece, bytes.NewReader(p.data), false)
}

// returnLog returns the pieces twice, under other unsigned names, and checks that the node keeps each byte once and nothing else.
func (h *testNode) returnLog(pieces []savedPiece) {
	renamed, unsigned := pieces[0], pieces[0]
	renamed.Node, unsigned.data = "n9", slices.Clone(unsigned.data)
	unsigned.data[len(unsigned.data)-1]++
	for name, p := range map[string]savedPiece{"renamed": renamed, "unsigned": unsigned, "out of order": pieces[1]} {
		if h.returnPiece(p) == nil {
			h.t.Errorf("a piece that is %s was accepted", name)
		}
	}
	var sent, kept int64
	for i, p := range slices.Concat(pieces, pieces) {
		p.Start, p.Version, sent = int64(i), i, sent+p.To-p.From
		if err := h.returnPiece(p); err != nil {
			h.t.Fatal(err)
		}
	}
	for _, f := range h.node.Backups().ListAudit(h.t.Context()).Files {
		if f.Removed != "" {
			kept += f.Size
		}
	}
	if kept != sent/2 {
		h.t.Errorf("the node keeps %d bytes, want %d", kept, sent/2)
	}
}

// The log did not return until the new machine with the same name had written its first entry.
func TestARemovedNodesLogCanBeReturnedWhileANewNodeOfItsNameHasNoEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		withFile := func(cfg *node.Config) { cfg.AuditFile = filepath.Join(dir, cfg.Name, "audit.log") }
		l := newCluster(t, options{nodes: 3, disk: "continuous", config: withFile})
		l.nodes["n3"].resolveLatest([]string{l.deposit(ada).ID}, `["display_name"]`)
		pieces := l.takePieces("n3")
		l.kill("n3")
		await(t, "n3 is removed", func() bool { return l.node.RemoveDead(t.Context(), "n3") == nil })
		l.must(os.RemoveAll(filepath.Join(dir, "n3")))
		l.join("n3", withFile)
		l.waitAllReady()
		await(t, "n3 answers", func() bool { return len(l.node.Backups().ListAudit(t.Context()).Gaps) == 0 })
		if members := l.node.Backups().ListAudit(t.Context()).Members; slices.Contains(members, "n3") {
			t.Errorf("%v have begun a log", members)
		}
		l.returnLog(pieces)
	})
}
