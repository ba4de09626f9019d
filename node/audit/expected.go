package audit

import (
	"encoding/hex"
	"errors"
	"slices"

	"cloakroom/internal/sysapi"
)

// Expected is what the directory says about the logs of all nodes that have had one name.
type Expected struct {
	Anchors []Anchor // the heads, oldest first, and then the last saved entry of each outline

	reported []Head // the heads alone
	outlines []outline
	accepted []sysapi.AcceptedAuditLoss
}

// outline is the directory's record of one hash chain: when it began, how it ended, and which entries must exist. For a
// head without such a record, [unconfirmedOutline] infers one from the log.
type outline struct {
	sysapi.AuditChain
	heads   []Head // with the last saved entry
	saved   Head   // the last saved entry
	kept    Head   // the first entry that audit.keep has left; zero if its hash is not known
	reaches uint64 // in an unconfirmed outline: an entry before which its extent cannot have ended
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
		want.reported = append(want.reported, head)
		want.Anchors = append(want.Anchors, Anchor{Head: head, At: h.At})
	}
	for _, chain := range list.Chains {
		if chain.Node != node {
			continue
		}
		r, err := outlineOf(chain, byLife)
		if err != nil {
			return Expected{}, err
		}
		if chain.Saved > 0 {
			want.Anchors = append(want.Anchors, Anchor{Head: r.saved, At: chain.Seen})
		}
		want.outlines = append(want.outlines, r)
	}
	ofOtherNode := func(a sysapi.AcceptedAuditLoss) bool { return a.Node != node }
	want.accepted = slices.DeleteFunc(slices.Clone(list.Accepted), ofOtherNode)
	return want, nil
}

// outlineOf parses a chain's entries. byLife has the head of each incarnation.
func outlineOf(chain sysapi.AuditChain, byLife map[string]Head) (r outline, err error) {
	r.AuditChain = chain
	for _, life := range chain.Lives {
		r.heads = append(r.heads, byLife[life])
	}
	if chain.Saved > 0 {
		if r.saved, err = parseHead(chain.Saved, chain.SavedHash); err != nil {
			return outline{}, err
		}
		r.heads = append(r.heads, r.saved)
	}
	if chain.FirstHash != "" {
		r.kept, err = parseHead(chain.First, chain.FirstHash)
	}
	return r, err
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
	c := NewCheck(want.reported)
	for _, r := range want.outlines {
		role := c.stored[r.saved]
		role.saved = true
		c.stored[r.saved] = role

		role = c.stored[r.kept]
		role.kept = true
		c.stored[r.kept] = role
	}
	delete(c.stored, Head{})
	return c
}

// confirmedOutline returns the directory's record of the hash chain to which a [Head] belongs, or nil.
func (want Expected) confirmedOutline(head Head) *outline {
	at := slices.IndexFunc(want.outlines, func(r outline) bool { return slices.Contains(r.heads, head) })
	if at < 0 {
		return nil
	}
	return &want.outlines[at]
}
