package audit

import (
	"encoding/hex"
	"errors"
	"slices"

	"cloakroom/internal/sysapi"
)

// Expected is what the directory says about the logs of all nodes that have had one name.
type Expected struct {
	Anchors []Anchor // the heads, and the last saved entry of each row

	rows     []row
	accepted []sysapi.AcceptedAuditLoss
}

// row is the directory's record of one hash chain: when it began, how it ended, and which entries must exist. For a
// head without such a record, [unconfirmedRow] infers one from the log.
type row struct {
	sysapi.AuditChain
	heads   []Head // with the last saved entry
	reaches uint64 // in an unconfirmed row: an entry before which its extent cannot have ended
}

// Expect selects from the directory's list what concerns the nodes that have had one name.
func Expect(node string, list sysapi.AuditHeadList) (Expected, error) {
	var want Expected
	byLife := map[string]Head{}
	for _, h := range list.Heads {
		if h.Node != node {
			continue
		}
		head, err := parseHead(h.Seq, h.Hash)
		if err != nil {
			return Expected{}, err
		}
		byLife[h.Life] = head
		want.Anchors = append(want.Anchors, Anchor{Head: head, At: h.At})
	}
	for _, chain := range list.Chains {
		if chain.Node != node {
			continue
		}
		r := row{AuditChain: chain}
		for _, life := range chain.Lives {
			r.heads = append(r.heads, byLife[life])
		}
		if chain.Saved > 0 {
			saved, err := parseHead(chain.Saved, chain.SavedHash)
			if err != nil {
				return Expected{}, err
			}
			r.heads = append(r.heads, saved)
			want.Anchors = append(want.Anchors, Anchor{Head: saved, At: chain.Seen})
		}
		want.rows = append(want.rows, r)
	}
	ofOtherNode := func(a sysapi.AcceptedAuditLoss) bool { return a.Node != node }
	want.accepted = slices.DeleteFunc(slices.Clone(list.Accepted), ofOtherNode)
	return want, nil
}

func parseHead(seq uint64, text string) (Head, error) {
	head := Head{Seq: seq}
	hash, err := hex.DecodeString(text)
	if err != nil || len(hash) != len(head.Hash) {
		return Head{}, errors.New("a head has no hash of 64 hex digits")
	}
	copy(head.Hash[:], hash)
	return head, nil
}

// NewCheck returns a Check that looks for the expected entries.
func (want Expected) NewCheck() *Check {
	var heads []Head
	for _, a := range want.Anchors {
		heads = append(heads, a.Head)
	}
	return NewCheck(heads)
}
