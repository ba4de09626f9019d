package command

import (
	"bytes"

	"cloakroom"
)

// Reservation keeps a unique value for a writer, in the shard of the writer's subject. The
// shard stores it as a forward whose record is ID. Since cluster level 2.
type Reservation struct {
	Token cloakroom.RecordToken `json:"token"` // a keyed hash of field and value
	ID    [16]byte              `json:"id"`    // random, for one attempt of one writer
}

// reservationBytes is the size of a reservation in a command: token, then id.
const reservationBytes = 32

// Command returns the [Forward] that stores r, or the [Unforward] that removes it.
func (r *Reservation) Command(kind Kind) Command {
	return Command{Kind: kind, Links: []Link{{Kind: Handle, Token: r.Token, Record: r.ID[:]}}}
}

// Reservation returns the reservation that c stores or removes, if it is such a [Forward] or [Unforward].
func (c *Command) Reservation() (r Reservation, ok bool) {
	forwards := c.Kind == Forward || c.Kind == Unforward
	if !forwards || len(c.Links) != 1 || len(c.Links[0].Record) != len(r.ID) {
		return r, false
	}
	return Reservation{c.Links[0].Token, [16]byte(c.Links[0].Record)}, true
}

// DecodeReservation decodes the record stored under a token, and reports whether it is a reservation.
// The length tells it from the forward of a source, which is encrypted and therefore longer.
func DecodeReservation(token cloakroom.RecordToken, stored []byte) (r Reservation, ok bool) {
	if len(stored) != 1+len(r.ID) || !IsForward(stored) {
		return r, false
	}
	return Reservation{token, [16]byte(stored[1:])}, true
}

func (c *Command) appendReservations(dst []byte) []byte {
	dst = append(dst, byte(min(len(c.Reserved), cloakroom.MaxFields+1)))
	for i := range c.Reserved {
		dst = append(append(dst, c.Reserved[i].Token[:]...), c.Reserved[i].ID[:]...)
	}
	return dst
}

// decodeReservations reads the end of a command in format 2.
func (c *Command) decodeReservations(r *reader) error {
	n := int(r.take(1)[0])
	if n == 0 || n > cloakroom.MaxFields || c.Kind != Put && c.Kind != Merge && c.Kind != Bind {
		return cloakroom.ErrMalformed
	}
	for i := range n {
		c.Reserved = append(c.Reserved, Reservation{cloakroom.RecordToken(r.take(16)), [16]byte(r.take(16))})
		if i > 0 && bytes.Compare(c.Reserved[i-1].Token[:], c.Reserved[i].Token[:]) >= 0 {
			return cloakroom.ErrMalformed
		}
	}
	return nil
}
