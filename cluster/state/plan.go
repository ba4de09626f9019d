package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// plan executes one command in two steps, so that a lack of memory shows before anything has changed.
// The first step allocates all cells and reserves capacity in the index. The second writes the index
// entries. It fails only if the index can neither place an entry nor grow, which stops the machine.
type plan struct {
	changes      []change // the subject's change, then those of the fields, then those of the links
	kindMismatch bool     // a token holds another kind of record than the command expects
	counts       counts   // what the changes do to the counters
	record       []byte   // scratch: the new subject record
	links        command.Links
	stored       []byte // scratch: the records to store under the tokens of links
}

// change stores or removes the record under one token.
type change struct {
	key    key
	record []byte // nil: remove
	flags  flags  // the subject flag, unless the record is a field's; prepare may add padded
	expiry uint32 // expiry of a living subject
	exists bool   // the token had a record before the command
	ref    securemem.Ref
}

// counts are the counters of a machine, or a command's changes to them.
type counts struct {
	living int // subjects not erased
	erased int // tombstones
	linked int // handles and secondary pseudonyms
}

func (n *counts) add(more counts) {
	n.living += more.living
	n.erased += more.erased
	n.linked += more.linked
}

// begin looks up the command's subject, fields and links, and returns their state. The subject
// record in the result is valid until execute is called.
func (p *plan) begin(m *Machine, c *command.Command) (b priorState) {
	p.kindMismatch, p.counts, p.stored = false, counts{}, p.stored[:0]
	p.changes = append(p.changes[:0], change{key: newKey(&c.Subject), flags: subject})
	for i := range c.Fields {
		p.changes = append(p.changes, change{key: newKey(&c.Fields[i].Token), record: c.Fields[i].Record})
	}
	for i := range c.Links {
		at := len(p.stored)
		p.stored = c.Links[i].AppendStored(p.stored)
		p.changes = append(p.changes, change{key: newKey(&c.Links[i].Token), record: p.stored[at:], flags: subject})
	}
	for i := range p.changes {
		change := &p.changes[i]
		s, at, ok := m.index.find(&change.key)
		if !ok {
			continue
		}
		change.exists = true
		if i > len(c.Fields) {
			b.taken = true
			continue
		}
		bucket := s.bucket(at.bucket)
		kind := bucket.flags(at.entry)
		p.kindMismatch = p.kindMismatch || kind&subject != change.flags
		if i == 0 && !p.kindMismatch {
			p.loadSubject(cellRecord(m.slab.Bytes(bucket.ref(at.entry)), kind), &b)
		}
	}
	return b
}

// loadSubject decodes the record under the subject's token into b. If the record is a handle, it
// sets kindMismatch instead. The record must have the subject flag.
func (p *plan) loadSubject(record []byte, b *priorState) {
	p.kindMismatch = command.IsHandle(record)
	if !p.kindMismatch {
		b.subject, b.exists = decodeSubject(record), true
	}
}

// find returns the record under a token and its flags. A field's record is returned as stored, with
// a number in place of its head. The caller holds mu or applyMu.
func (m *Machine) find(k *key) ([]byte, flags, bool) {
	s, at, ok := m.index.find(k)
	if !ok {
		return nil, 0, false
	}
	b := s.bucket(at.bucket)
	kind := b.flags(at.entry)
	return cellRecord(m.slab.Bytes(b.ref(at.entry)), kind), kind, true
}

// execute applies a decision to the subject record, the fields and the links.
func (p *plan) execute(m *Machine, c *command.Command, b *priorState, d *decision) error {
	p.complete(m, c, b, d)
	return p.write(m)
}

// write allocates the memory for the changes, and then commits them.
func (p *plan) write(m *Machine) error {
	if err := p.prepare(m); err != nil {
		return err
	}
	for i := range p.changes {
		if err := p.changes[i].commit(m); err != nil {
			return err
		}
	}
	for i := range p.changes { // shrinking moves entries, so it comes after all commits
		if p.changes[i].record == nil && p.changes[i].exists {
			m.index.shrink(p.changes[i].key.prefix)
		}
	}
	return nil
}

// complete updates the changes and counts to match the decision on the subject.
func (p *plan) complete(m *Machine, c *command.Command, b *priorState, d *decision) {
	m.recordChanges(c, b, d)
	lives := d.keepRecord && !d.after.Erased
	if !lives || c.Kind == command.Expire || c.Kind == command.Release {
		for i := range p.changes[1:] {
			p.changes[1+i].record = nil
		}
	}
	switch {
	case !lives:
		p.unlink(m, c, b.subject.Links, d)
	case c.Kind == command.Release && c.Value == command.ReleaseHandles:
		d.after.Links = p.removeHandles(m, b.subject.Links)
	case len(c.Links) > 0:
		p.links = d.after.Links.AppendMerged(p.links[:0], c.Links)
		d.after.Links = p.links
		p.counts.linked += len(c.Links)
	}
	head := &p.changes[0]
	if d.keepRecord {
		p.record = d.after.Append(p.record[:0])
		head.record = p.record
	}
	if lives {
		head.expiry = d.after.Expiry
		p.counts.living++
	} else if d.keepRecord {
		p.counts.erased++
	}
	if b.exists {
		p.counts.living-- // it was a living subject, since no command changes a tombstone
	}
}

// unlink adds the changes for the links of a subject that is erased or wiped. Handles are removed.
// Secondary pseudonyms are removed too, unless the subject is erased: then each becomes a tombstone in its own domain.
//
// A link whose token holds another kind of record is skipped. No log produces such a link, but a
// forged snapshot could, and that must not make replicas panic.
func (p *plan) unlink(m *Machine, c *command.Command, links command.Links, d *decision) {
	p.links = p.links[:0]
	for i := range links.Len() {
		kind, token := links.At(i)
		link := change{key: newKey(&token), flags: subject, exists: true}
		domain, ok := m.linked(&link.key, kind)
		if !ok {
			continue
		}
		p.counts.linked--
		if kind == command.Secondary && d.keepRecord {
			s := command.SubjectRecord{Version: d.after.Version, Domain: domain, Expiry: d.after.Expiry, Erased: true}
			if c.Flags&command.LinkTombstones != 0 {
				p.links = p.links.AppendSecondary(token)
				s.Links = s.Links.AppendSecondary(c.Subject)
				d.after.Links = p.links
			}
			at := len(p.stored)
			p.stored = s.Append(p.stored)
			link.record = p.stored[at:]
			p.counts.erased++
		}
		p.changes = append(p.changes, link)
	}
}

// linked reports whether the record under a link's token is of the given kind. For a secondary pseudonym it also
// returns the domain.
func (m *Machine) linked(k *key, kind command.LinkKind) (cloakroom.Domain, bool) {
	record, entry, ok := m.find(k)
	if !ok || entry&subject == 0 {
		return 0, false
	}
	if command.IsHandle(record) {
		return 0, kind == command.Handle
	}
	s := decodeSubject(record)
	return s.Domain, s.Secondary && kind == command.Secondary
}

// prepare allocates the cells and index capacity for all changes. On an error it frees the cells again.
func (p *plan) prepare(m *Machine) error {
	fresh := 0
	for i := range p.changes {
		if p.changes[i].record != nil && !p.changes[i].exists {
			fresh++
		}
	}
	for i := range p.changes {
		c := &p.changes[i]
		if c.record == nil && !c.exists {
			continue
		}
		if err := c.prepare(m, fresh); err != nil {
			for j := range p.changes[:i+1] {
				if ref := p.changes[j].ref; ref != 0 {
					m.free(ref, p.changes[j].flags)
				}
			}
			return err
		}
	}
	return nil
}

func (c *change) prepare(m *Machine, fresh int) error {
	if c.record != nil {
		var err error
		if c.ref, c.flags, err = m.store(&c.key.token, c.record, c.flags); err != nil {
			return err
		}
	}
	return m.index.reserve(&c.key, fresh)
}

// commit writes the change into the index.
func (c *change) commit(m *Machine) error {
	switch {
	case c.record == nil && !c.exists:
		return nil
	case !c.exists:
		return m.index.insert(&c.key, c.ref, c.flags, c.expiry)
	}
	s, at, ok := m.index.find(&c.key)
	if !ok {
		panic("state: an entry vanished")
	}
	b := s.bucket(at.bucket)
	m.free(b.ref(at.entry), b.flags(at.entry))
	if c.record == nil {
		m.index.remove(s, at, &c.key)
		return nil
	}
	b.set(at.entry, b.tag(at.entry), c.ref, c.flags)
	s.noteExpiry(c.expiry)
	return nil
}
