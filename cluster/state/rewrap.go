package state

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
)

// epochCounts counts the encrypted records of each key epoch. There are rarely more than two, so a list is quicker than a map.
type epochCounts []epochCount

type epochCount struct {
	epoch   cloakroom.Epoch
	records int
}

func (c *epochCounts) add(epoch cloakroom.Epoch, n int) {
	if epoch == 0 {
		return
	}
	for i := range *c {
		if e := &(*c)[i]; e.epoch == epoch {
			e.records += n
			if e.records == 0 {
				*c = slices.Delete(*c, i, i+1)
			}
			return
		}
	}
	*c = append(*c, epochCount{epoch, n})
}

func (c *epochCounts) below(epoch cloakroom.Epoch) (n int) {
	for _, e := range *c {
		if e.epoch < epoch {
			n += e.records
		}
	}
	return n
}

// epochOf returns the key epoch of the record in a cell, or 0 if it is not encrypted.
func (m *Machine) epochOf(cell []byte, kind flags) cloakroom.Epoch {
	head, rest := m.encrypted(cell, kind)
	switch {
	case head == "":
		return command.EpochOf(rest)
	case len(head)+len(rest) <= command.TagBytes:
		return 0
	}
	return cloakroom.Epoch(head[1])<<8 | cloakroom.Epoch(head[2])
}

// encrypted returns the encrypted record in a cell, in two parts. Both are empty if there is none.
func (m *Machine) encrypted(cell []byte, kind flags) (head string, rest []byte) {
	if head, rest = m.heads.record(cell, kind); kind&subject != 0 {
		rest = command.Encrypted(rest)
	}
	return head, rest
}

// tooOld reports whether a command would store a record below the shard's lowest key epoch.
func (m *Machine) tooOld(c *command.Command) (old bool) {
	if m.lowest == 0 || c.Kind == command.Unforward {
		return false
	}
	for i := range c.Fields {
		old = old || m.refuses(c.Fields[i].Record)
	}
	for i := range c.Links {
		old = old || m.refuses(c.Links[i].Record)
	}
	return old
}

func (m *Machine) refuses(record []byte) bool {
	epoch := command.EpochOf(record)
	return epoch != 0 && epoch < m.lowest
}

// raiseEpoch applies a RaiseEpoch. It sets the level too, because a snapshot stores the epoch only together with a level.
func (m *Machine) raiseEpoch(c *command.Command) command.Code {
	switch {
	case c.Value > math.MaxUint16:
		return command.Malformed
	case m.epochs.below(cloakroom.Epoch(c.Value)) > 0:
		return command.OldEpoch
	}
	m.lowest, m.level = max(m.lowest, cloakroom.Epoch(c.Value)), max(m.level, command.FirstLevel)
	return command.Done
}

// rewrap applies a Rewrap. It skips each record that was changed or removed since the proposer read it.
func (m *Machine) rewrap(c *command.Command) error {
	for _, f := range c.Fields {
		change := change{key: newKey(&f.Token), exists: true}
		s, at, found := m.index.find(&change.key)
		if !found || len(f.Record) <= 2*command.TagBytes {
			continue
		}
		b := s.bucket(at.bucket)
		cell := m.slab.Bytes(b.ref(at.entry))
		kind := b.flags(at.entry)
		tag, record := f.Record[:command.TagBytes], f.Record[command.TagBytes:]
		head, rest := m.encrypted(cell, kind)
		if len(head)+len(rest) != len(record) || !bytes.HasSuffix(rest, tag) || m.refuses(record) {
			continue
		}
		change.flags, change.record = kind&subject, record
		if kind&subject != 0 {
			stored := cellRecord(cell, kind)
			m.plan.stored = append(append(m.plan.stored[:0], stored[:len(stored)-len(rest)]...), record...)
			change.record = m.plan.stored
		}
		m.plan.changes = append(m.plan.changes[:0], change)
		if err := m.plan.write(m); err != nil {
			return err
		}
	}
	return nil
}

// Epochs returns the shard's lowest key epoch, which is 0 until a RaiseEpoch, and the number of its
// records that are encrypted under an epoch below the given one.
func (m *Machine) Epochs(epoch cloakroom.Epoch) (lowest cloakroom.Epoch, below int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.lowest, m.epochs.below(epoch)
}

// Below returns copies of the records that are encrypted under a key epoch below the given one, about limit bytes in all: those
// of fields, handles, forwards and secondary pseudonyms. The search starts at the index segment that holds the record token from.
// To continue, re-encrypt the returned records with a Rewrap, and then pass the last one's record token as from.
func (m *Machine) Below(epoch cloakroom.Epoch, from cloakroom.RecordToken, limit int) (found []command.Field) {
	buf := make([]byte, 0, limit)
	for prefix := uint64(binary.BigEndian.Uint32(from[:])); len(buf) < limit && prefix <= math.MaxUint32; {
		m.mu.RLock()
		s := m.index.segment(uint32(prefix))
		for at := uint32(0); at < s.buckets && len(buf) < limit; at++ {
			s.prefetchAfter(m.slab, at)
			b := s.bucket(at)
			for i := range bucketEntries {
				if b.ref(i) == 0 {
					continue
				}
				cell := m.slab.Bytes(b.ref(i))
				start := len(buf)
				if e := m.epochOf(cell, b.flags(i)); e != 0 && e < epoch {
					head, rest := m.encrypted(cell, b.flags(i))
					buf = append(append(buf, head...), rest...)
					found = append(found, command.Field{Token: cellToken(cell, b.tag(i)), Record: buf[start:]})
				}
			}
		}
		prefix = uint64(s.prefix) + 1<<(32-s.depth)
		m.mu.RUnlock()
	}
	return found
}

// LowestEpoch returns a key epoch such that the view has no record below it, or 0.
func (v *View) LowestEpoch() cloakroom.Epoch { return v.header.lowest }
