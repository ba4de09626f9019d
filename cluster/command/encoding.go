package command

import (
	"bytes"
	"encoding/binary"

	"cloakroom"
)

// Format 1 of a command. Integers are big-endian. An optional part takes no bytes unless its flag is
// set. An optional part that is present is never zero, except for the expected version.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     kind
//	2       1     flags: bit 0 create-only, 1 expected version, 2 key tag,
//	              3 expiry, 4 value, 5 replace-only, 6 later expiry, 7 link tombstones
//	3       2     domain
//	5       4     schema epoch
//	9       16    subject token
//	25      8     version
//	33      8     [expected version]
//	        8     [key tag]
//	        4     [expiry, unix seconds]
//	        8     [value]
//	        2     number of fields, at most MaxFields
//	        …     fields, tokens strictly ascending, none the subject's own:
//	                16  token
//	                4   length of the record, at most MaxRecordBytes; 0: remove
//	                …   record
//	        1     [number of links, 1 to MaxLinks: only bind, forward and unforward have them]
//	        …     [links (link.go), tokens strictly ascending, none the subject's
//	              or a field's]
//
// A command with reservations has format 2 (cluster level 2), which adds:
//
//	1     number of reservations, 1 to cloakroom.MaxFields
//	32 ×  token and id, tokens strictly ascending
//
// Bit 4 of the format's byte marks a command for a provisional subject (level 3).
const (
	formatCommand  = 1
	formatReserved = 2
	forProvisional = 1 << 4
	fixedBytes     = 33
	fieldBytes     = 16 + 4

	hasKeyTag   Flags = 1 << 2
	hasExpiry   Flags = 1 << 3
	hasValue    Flags = 1 << 4
	callerFlags       = CreateOnly | HasExpected | ReplaceOnly | LaterExpiry | LinkTombstones
)

// wireFlags returns the caller's flags, plus a flag for each optional part that is present.
func (c *Command) wireFlags() Flags {
	f := c.Flags & callerFlags
	if c.KeyTag != (KeyTag{}) {
		f |= hasKeyTag
	}
	if c.Expiry != 0 {
		f |= hasExpiry
	}
	if c.Value != 0 {
		f |= hasValue
	}
	return f
}

// Size returns the number of bytes [Command.Append] appends.
func (c *Command) Size() int {
	f := c.wireFlags()
	n := fixedBytes + 2 + len(c.Fields)*fieldBytes
	for i := range c.Fields {
		n += len(c.Fields[i].Record)
	}
	for _, part := range [...]struct {
		flag Flags
		size int
	}{{HasExpected, 8}, {hasKeyTag, 8}, {hasExpiry, 4}, {hasValue, 8}} {
		if f&part.flag != 0 {
			n += part.size
		}
	}
	if c.Kind == Bind || len(c.Links) > 0 {
		n++
		for i := range c.Links {
			n += c.Links[i].size()
		}
	}
	if len(c.Reserved) > 0 {
		n += 1 + len(c.Reserved)*reservationBytes
	}
	return n
}

// Append appends the encoded command to dst. Fields, links and reservations must be sorted
// ([Command.SortFields]), or the shard refuses the command.
func (c *Command) Append(dst []byte) []byte {
	f, format := c.wireFlags(), byte(formatCommand)
	if len(c.Reserved) > 0 {
		format = formatReserved
	}
	if c.Provisional {
		format |= forProvisional
	}
	dst = append(dst, format, byte(c.Kind), byte(f))
	dst = binary.BigEndian.AppendUint16(dst, uint16(c.Domain))
	dst = binary.BigEndian.AppendUint32(dst, c.SchemaEpoch)
	dst = append(dst, c.Subject[:]...)
	dst = append(dst, c.Version[:]...)
	if f&HasExpected != 0 {
		dst = append(dst, c.Expected[:]...)
	}
	if f&hasKeyTag != 0 {
		dst = append(dst, c.KeyTag[:]...)
	}
	if f&hasExpiry != 0 {
		dst = binary.BigEndian.AppendUint32(dst, c.Expiry)
	}
	if f&hasValue != 0 {
		dst = binary.BigEndian.AppendUint64(dst, c.Value)
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(c.Fields)))
	for i := range c.Fields {
		field := &c.Fields[i]
		dst = append(dst, field.Token[:]...)
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(field.Record)))
		dst = append(dst, field.Record...)
	}
	if c.Kind == Bind || len(c.Links) > 0 { // stray links are encoded too, so that Decode rejects them
		dst = append(dst, byte(min(len(c.Links), MaxLinks+1)))
		for i := range c.Links {
			dst = c.Links[i].append(dst)
		}
	}
	if len(c.Reserved) > 0 {
		dst = c.appendReservations(dst)
	}
	return dst
}

func knownFormat(format byte) bool {
	return format&^forProvisional == formatCommand || format&^forProvisional == formatReserved
}

// KindOf returns the kind of an encoded command without checking the rest of it. It returns 0 if the
// command is too short or has an unknown format.
func KindOf(encoded []byte) Kind {
	if len(encoded) < 2 || !knownFormat(encoded[0]) {
		return 0
	}
	return Kind(encoded[1])
}

// Unknown reports whether an encoded command has a format or kind that this program does not know.
func Unknown(encoded []byte) bool {
	return len(encoded) > 1 && (!knownFormat(encoded[0]) || Kind(encoded[1]) > lastKind)
}

// Decode decodes one command into c, reusing c's slices. The records in c share memory with b.
//
// It accepts exactly the bytes that [Command.Append] writes for a well-formed command, so c encodes
// to b again. For any other input it returns [cloakroom.ErrMalformed], and c is undefined.
func Decode(b []byte, c *Command) error {
	r := reader{rest: b}
	format := r.take(1)[0]
	if !knownFormat(format) {
		return cloakroom.ErrMalformed
	}
	kind, flags := Kind(r.take(1)[0]), Flags(r.take(1)[0])
	*c = Command{Kind: kind, Flags: flags & callerFlags, Fields: c.Fields[:0], Links: c.Links[:0], Reserved: c.Reserved[:0]}
	c.Provisional = format&forProvisional != 0
	c.Domain = cloakroom.Domain(r.uint16())
	c.SchemaEpoch = r.uint32()
	c.Subject = cloakroom.RecordToken(r.take(16))
	c.Version = cloakroom.Version(r.take(8))
	if flags&HasExpected != 0 {
		c.Expected = cloakroom.Version(r.take(8))
	}
	if flags&hasKeyTag != 0 {
		c.KeyTag = KeyTag(r.take(8))
	}
	if flags&hasExpiry != 0 {
		c.Expiry = r.uint32()
	}
	if flags&hasValue != 0 {
		c.Value = r.uint64()
	}
	if r.short || kind < Put || kind > lastKind || flags&LinkTombstones != 0 && kind != Erase || c.wireFlags() != flags {
		return cloakroom.ErrMalformed
	}
	if err := c.decodeFields(&r); err != nil {
		return err
	}
	if kind == Bind || kind == Forward || kind == Unforward {
		if err := c.decodeLinks(&r); err != nil {
			return err
		}
		if kind != Bind && (len(c.Links) > 1 || c.Links[0].Kind != Handle || len(c.Fields) > 0) {
			return cloakroom.ErrMalformed
		}
	}
	if format&^forProvisional == formatReserved {
		if err := c.decodeReservations(&r); err != nil {
			return err
		}
	}
	if r.short || len(r.rest) != 0 {
		return cloakroom.ErrMalformed
	}
	return nil
}

func (c *Command) decodeFields(r *reader) error {
	count := int(r.uint16())
	if count > MaxFields {
		return cloakroom.ErrMalformed
	}
	for i := range count {
		token := cloakroom.RecordToken(r.take(16))
		n := r.uint32()
		if n > MaxRecordBytes || token == c.Subject ||
			i > 0 && bytes.Compare(c.Fields[i-1].Token[:], token[:]) >= 0 {
			return cloakroom.ErrMalformed
		}
		field := Field{Token: token}
		if n > 0 {
			field.Record = r.take(int(n))
		}
		if r.short {
			return cloakroom.ErrMalformed
		}
		c.Fields = append(c.Fields, field)
	}
	return nil
}

// reader consumes a buffer from the front. When the buffer runs out, it sets short and returns zeros,
// so that callers need to check only once.
type reader struct {
	rest  []byte
	short bool
}

// zeros is the data that an exhausted reader returns. It is never written. It is long enough for all
// fixed-size parts; callers check reader.short before they use a record.
var zeros [16]byte

func (r *reader) take(n int) []byte {
	if len(r.rest) < n {
		r.short, r.rest = true, nil
		return zeros[:min(n, len(zeros))]
	}
	part := r.rest[:n:n]
	r.rest = r.rest[n:]
	return part
}

func (r *reader) uint16() uint16 { return binary.BigEndian.Uint16(r.take(2)) }
func (r *reader) uint32() uint32 { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) uint64() uint64 { return binary.BigEndian.Uint64(r.take(8)) }
