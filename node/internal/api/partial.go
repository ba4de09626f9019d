package api

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"

	"cloakroom"
	"cloakroom/securemem"
)

// partial holds what a resolve with "partial":true must remember about its list
// of ids. It keeps no text: an entry that is not a pseudonym may be personal data.
type partial struct {
	asked     bool
	rejected  int         // entries that are not pseudonyms
	invalid   []invalidID // the first MaxResolveEntries of them
	capitals  []capitalsAt
	spellings []spelling // sorted and distinct; empty if no id has a capital
}

// invalidID is an entry of the list that is not a pseudonym.
type invalidID struct {
	position int
	reason   string // the problem type that the entry causes without "partial"
}

// capitals has bit i set if character i of a pseudonym is a capital.
type capitals uint64

// capitalsAt notes the capitals of decoder.ids[at].
type capitalsAt struct {
	at       int
	capitals capitals
}

// spelling is one way in which the request wrote an id.
type spelling struct {
	id       cloakroom.Pseudonym
	capitals capitals
}

func (p *partial) reset() {
	clear(p.spellings)
	*p = partial{invalid: p.invalid[:0], capitals: p.capitals[:0], spellings: p.spellings[:0]}
}

// anyID decodes an entry of ids that may be any JSON value. It runs in
// [securemem.Do], like every decoding that may meet personal data.
func (d *decoder) anyID(position int) (err error) {
	var reason string
	securemem.Do(func() {
		if d.Next() != '"' {
			reason, err = "malformed", d.Value()
			return
		}
		var text []byte
		if text, err = d.Text("an id"); err != nil {
			return
		}
		switch id, err := cloakroom.ParsePseudonym(text); {
		case err == nil:
			d.noteCapitals(text)
			d.ids = appendWiping(d.ids, id)
		case errors.Is(err, cloakroom.ErrNotRandomID):
			reason = "not-random-id"
		default:
			reason = "malformed-id"
		}
	})
	if reason == "" {
		return err
	}
	d.partial.rejected++
	if d.partial.rejected <= MaxResolveEntries {
		d.partial.invalid = append(d.partial.invalid, invalidID{position, reason})
	}
	return err
}

// lowerBit is set in digits, dashes and small letters, and clear in capitals.
const lowerBit = 0x20

// hasCapitals reports whether a valid pseudonym has a capital letter.
func hasCapitals(text *[cloakroom.PseudonymTextLen]byte) bool {
	const all = lowerBit * 0x0101010101010101
	le := binary.LittleEndian
	return le.Uint64(text[0:])&le.Uint64(text[9:])&le.Uint64(text[17:])&le.Uint64(text[25:])&le.Uint64(text[28:])&all != all
}

// noteCapitals remembers the capitals of the id that is appended next.
func (d *decoder) noteCapitals(text []byte) {
	var found capitals
	for i, c := range text {
		found |= capitals(^c&lowerBit/lowerBit) << i
	}
	if found != 0 {
		d.partial.capitals = append(d.partial.capitals, capitalsAt{len(d.ids), found})
	}
}

// apply changes the letters that c marks to upper case, in the pseudonym at the start of text.
func (c capitals) apply(text []byte) {
	for ; c != 0; c &= c - 1 {
		text[bits.TrailingZeros64(uint64(c))] &^= lowerBit
	}
}

// collectSpellings fills p.spellings from ids, which still has its duplicates.
func (p *partial) collectSpellings(ids []cloakroom.Pseudonym) {
	if len(p.capitals) == 0 {
		return
	}
	for _, id := range ids {
		p.spellings = appendWiping(p.spellings, spelling{id: id})
	}
	for _, c := range p.capitals {
		p.spellings[c.at].capitals = c.capitals
	}
	slices.SortFunc(p.spellings, compareSpellings)
	p.spellings = slices.Compact(p.spellings)
}

func compareSpellings(a, b spelling) int {
	return cmp.Or(bytes.Compare(a.id[:], b.id[:]), cmp.Compare(a.capitals, b.capitals))
}

// spellingsOf returns the ways in which the request wrote id.
func (p *partial) spellingsOf(id cloakroom.Pseudonym) []spelling {
	from, _ := slices.BinarySearchFunc(p.spellings, spelling{id: id}, compareSpellings)
	to := from
	for to < len(p.spellings) && p.spellings[to].id == id {
		to++
	}
	return p.spellings[from:to]
}

// respell gives the element at the end of the answer the spelling of the request,
// and repeats it for each further spelling. The element starts at r.buf[from]
// with the quoted id.
func (r *ResolveReply) respell(from int) {
	to := len(r.buf)
	id, err := cloakroom.ParsePseudonym(r.buf[from+1:][:cloakroom.PseudonymTextLen])
	spellings := r.partial.spellingsOf(id)
	if err != nil || len(spellings) == 0 {
		panic("api: the service answered an id that was not asked for")
	}
	for _, s := range spellings[1:] {
		if !r.reserve(1 + to - from) {
			return
		}
		at := len(r.buf) + len(`,"`)
		r.buf = append(append(r.buf, ','), r.buf[from:to]...)
		s.capitals.apply(r.buf[at:])
	}
	spellings[0].capitals.apply(r.buf[from+1:])
}

// listInvalid writes the elements of the member "invalid".
func (r *ResolveReply) listInvalid() {
	for i, entry := range r.partial.invalid {
		if !r.reserve(64) {
			return
		}
		if i > 0 {
			r.buf = append(r.buf, ',')
		}
		r.buf = appendInt(append(r.buf, `{"position":`...), entry.position)
		r.buf = append(append(r.buf, `,"reason":"`...), entry.reason...)
		r.buf = append(r.buf, `"}`...)
	}
}
