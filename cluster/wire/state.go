package wire

import "encoding/binary"

// StateRequest asks a node for its version, free disk space and warnings.
//
//	offset  size  content
//	0       1     format, 1
type StateRequest struct{}

// Append appends the message to dst.
func (m *StateRequest) Append(dst []byte) []byte { return append(dst, format) }

// Decode reads one message.
func (m *StateRequest) Decode(b []byte) error {
	r := newReader(b)
	return r.end()
}

// StateReply answers a [StateRequest].
//
//	offset  size  content
//	0       1     format, 1
//	1       4     level that the program knows
//	5       8     bytes that are free in the node's folder; all ones: not known
//	13      2+…   version of the program, for people
//	…       …     up to 16 warnings, each with kind, text and action as 2+…
type StateReply struct {
	Level    uint32
	FreeDisk uint64
	Version  string
	Warnings []Warning
}

// Warning describes a problem on a node that an operator should fix.
type Warning struct{ Kind, Text, Action string }

const maxWarnings = 16

// Append appends the message to dst.
func (m *StateReply) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, format), m.Level)
	dst = appendString(binary.BigEndian.AppendUint64(dst, m.FreeDisk), m.Version)
	for _, w := range m.Warnings[:min(len(m.Warnings), maxWarnings)] {
		dst = appendString(appendString(appendString(dst, w.Kind), w.Text), w.Action)
	}
	return dst
}

// Decode reads one message.
func (m *StateReply) Decode(b []byte) error {
	r := newReader(b)
	m.Level, m.FreeDisk, m.Version = r.uint32(), r.uint64(), r.string()
	for m.Warnings = nil; len(r.rest) > 0 && len(m.Warnings) < maxWarnings; {
		m.Warnings = append(m.Warnings, Warning{r.string(), r.string(), r.string()})
	}
	return r.end()
}

// Machine is what a node had on its machine at its start, apart from its data.
// It travels as JSON under these field names.
type Machine struct {
	ShareFiles    []string
	ShareCommands int
	TokenFiles    []string
	BackupTo      string
}
