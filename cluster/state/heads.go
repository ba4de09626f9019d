package state

// A head is the first bytes of a field's record. Encrypted records begin with a header that millions of them have in common, so a
// machine stores each head once in a table, and a cell holds only the head's number in that table. That saves 12 of the 88 bytes
// that a typical person's name takes.
//
// The lengths suit the header of node/record, but records of any other form are stored correctly too.
const (
	shortHead = 9 // format, key epoch, key derivation number and domain

	maxHeads = 255
	// A long head includes dates, so new ones appear every day. They enter the table only while fewer than longHeadLimit heads are
	// in use, which leaves the rest of the table to short heads.
	longHeadLimit = 64
)

// longHead returns the length of the whole header, including the days on which the record expires and was written. It is what
// remains after the nonce of 12 bytes and the blocks of 16. A header with dates in seconds has 17 or 21 bytes, so the result is 1
// or 5, and the short head is used. That is intended, since few records share such a header.
func longHead(record []byte) int { return (len(record) - 12) % 16 }

// heads is the table of the heads that cells refer to by number. Number 0 is the empty head. Numbers
// never leave the machine, so they may differ between replicas.
type heads struct {
	table   [maxHeads + 1]string
	uses    [maxHeads + 1]uint32 // cells that use each head, including those in Machine.deferred
	numbers map[string]uint8
	last    uint8 // the number found last; the next record nearly always has the same head
}

// acquire returns the number of a record's head and the rest of the record. It counts one use of the head.
func (h *heads) acquire(record []byte) (number uint8, rest []byte) {
	if len(record) < shortHead {
		return 0, record
	}
	if n := longHead(record); n > shortHead {
		number = h.number(record[:n], longHeadLimit)
	}
	if number == 0 {
		number = h.number(record[:shortHead], maxHeads)
	}
	if number != 0 {
		h.uses[number]++
	}
	return number, record[len(h.table[number]):]
}

// number returns the number of a head. It adds a new head if fewer than limit are in use, and
// otherwise returns 0.
func (h *heads) number(bytes []byte, limit int) uint8 {
	if h.table[h.last] == string(bytes) {
		return h.last
	}
	number := h.numbers[string(bytes)]
	if number != 0 || len(h.numbers) >= limit {
		h.last = number
		return number
	}
	for number = 1; h.uses[number] != 0; {
		number++
	}
	head := string(bytes)
	h.table[number], h.numbers[head] = head, number
	return number
}

// release ends one use of a head, and deletes the head when no use is left.
func (h *heads) release(number uint8) {
	if number == 0 {
		return
	}
	h.uses[number]--
	if h.uses[number] == 0 {
		delete(h.numbers, h.table[number])
		h.table[number] = ""
	}
}

// record returns the record in a cell of any kind, in two parts.
func (h *heads) record(cell []byte, m flags) (head string, rest []byte) {
	stored := cellRecord(cell, m)
	if m&subject != 0 {
		return "", stored
	}
	return h.table[stored[0]], stored[1:]
}
