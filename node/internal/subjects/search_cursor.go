package subjects

import (
	"crypto/subtle"
	"encoding/binary"
	"fmt"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// searchCursor is the position at which a search resumes, on any node. Its plaintext, encrypted as package opaque
// describes:
//
//	offset  size  content
//	0       1     1, or 2 if an earlier page was incomplete
//	1       16    binding
//	17      2     shard
//	19      16    subject token
//	35      n     only in a sorted search: the [scan.Row] of that subject
//
// The row is encrypted once more, under a data key. So it opens straight into guarded memory.
// Its length depends only on the number of fields.
type searchCursor struct {
	binding    [16]byte // a keyed hash of caller, field, domain, query and order
	after      store.Position
	incomplete bool
	row        *scan.Row
}

const searchCursorBytes = 35

var (
	opaqueSearch    = opaque.Kind{Tag: "search/tag", Stream: "search/stream"}
	errSearchCursor = problem.Malformed("cursor is not one that this cluster gave to this caller for this search")
)

// decryptCursor decrypts and verifies the cursor of q. If q has none, it returns a cursor at the beginning.
func (s *Service) decryptCursor(r *read, f *access.Field, q *api.Search) (c searchCursor, err error) {
	kind := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, uint16(f.Number)), uint16(r.domain))
	if q.Contains {
		kind = append(kind, 1)
	}
	for _, name := range q.Also {
		kind = binary.BigEndian.AppendUint16(kind, uint16(r.caller.Rules.Field(name).Number))
	}
	context := "search/binding"
	if q.Hidden {
		context = "search/hidden"
	} else if q.Order != 0 {
		context = "search/sorted"
		kind = fmt.Appendf(kind, "%d %q", q.Order, q.Locale)
		for _, name := range q.OrderBy {
			kind = fmt.Appendf(kind, " %d", r.caller.Rules.Field(name).Number)
		}
	}
	var sum [32]byte
	principal := []byte(r.caller.Principal) // allocating it inside Do took a tenth of an equals query
	securemem.Do(func() { s.keys.RequestMAC(&sum, context, principal, kind, q.Text) })
	c.binding = [16]byte(sum[:])
	if q.Cursor == nil {
		return c, nil
	}
	plain := s.opaque.Decrypt(opaqueSearch, q.Cursor)
	if len(plain) < searchCursorBytes || (len(plain) > searchCursorBytes) != (q.Order != 0) ||
		subtle.ConstantTimeCompare(plain[1:17], c.binding[:]) != 1 {
		return c, errSearchCursor
	}
	c.incomplete = plain[0] == 2
	c.after = store.Position{Shard: cloakroom.ShardID(binary.BigEndian.Uint16(plain[17:])), Token: cloakroom.RecordToken(plain[19:])}
	if q.Order != 0 {
		c.row = &scan.Row{Shard: c.after.Shard, Token: c.after.Token, Encrypted: plain[searchCursorBytes:]}
	}
	return c, nil
}

func (s *Service) encryptCursor(c *searchCursor) []byte {
	text := append(make([]byte, opaque.TagBytes, opaque.TagBytes+searchCursorBytes), 1)
	if c.incomplete {
		text[opaque.TagBytes] = 2
	}
	text = binary.BigEndian.AppendUint16(append(text, c.binding[:]...), uint16(c.after.Shard))
	text = append(text, c.after.Token[:]...)
	if c.row != nil {
		text = append(text, c.row.Encrypted...)
	}
	return s.opaque.Encrypt(nil, opaqueSearch, text)
}
