package state

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
)

// model is a reference implementation of the shard's machine, with plain maps instead of an index and cells.
type model struct {
	subjects   map[cloakroom.RecordToken]command.SubjectRecord // without links
	fields     map[cloakroom.RecordToken]string
	links      map[cloakroom.RecordToken]modelLink
	time       uint64
	schema     uint32
	applied    uint64
	hash       [32]byte
	changes    []Change // of the last entry
	superseded []supersededWrite
}

// modelLink is the record under a link's token, and the subject that owns it.
type modelLink struct {
	owner cloakroom.RecordToken
	command.Link
}

func newModel() *model {
	return &model{
		subjects: map[cloakroom.RecordToken]command.SubjectRecord{},
		fields:   map[cloakroom.RecordToken]string{},
		links:    map[cloakroom.RecordToken]modelLink{},
	}
}

func (m *model) seconds() uint32 { return uint32(min(m.time/1000, 1<<32-1)) }

// apply carries one entry out and returns the answers.
func (m *model) apply(index uint64, batch []byte, commands []command.Command) (results []command.Result) {
	m.changes = nil
	for i := range commands {
		results = append(results, m.command(&commands[i]))
	}
	m.applied = index
	prefix := binary.BigEndian.AppendUint64(slices.Clone(m.hash[:]), index)
	m.hash = sha256.Sum256(append(prefix, batch...))
	return results
}

func (m *model) command(c *command.Command) command.Result {
	switch c.Kind {
	case command.Time:
		if c.Value > m.time {
			m.time = c.Value
		}
		return command.Result{Code: command.Done}
	case command.Rewind:
		if c.Value < m.time {
			m.time = c.Value
		}
		return command.Result{Code: command.Done}
	case command.Level:
		m.schema = max(m.schema, c.SchemaEpoch)
		return command.Result{Code: command.Done}
	case command.Slice:
		return command.Result{Code: command.Unsupported}
	}
	if c.SchemaEpoch < m.schema {
		return command.Result{Code: command.StaleSchema}
	}
	m.schema = c.SchemaEpoch
	if m.clashes(c) {
		return command.Result{Code: command.Malformed}
	}
	if link, ok := m.links[c.Subject]; ok {
		return command.Result{Code: command.IsSecondary, Domain: link.Domain}
	}
	before, exists := m.subjects[c.Subject]
	code := m.write(c, before, exists)
	after := m.subjects[c.Subject]
	if code == command.Replayed {
		after.Version = c.Version
	}
	if code == command.TagConflict && c.KeyTag != before.KeyTag {
		after.Version = *m.passedBy(c)
	}
	return command.Result{Code: code, Version: after.Version, Expiry: after.Expiry, Domain: after.Domain}
}

// clashes reports whether c would use a token for two kinds: subject, field, secondary pseudonym or handle.
func (m *model) clashes(c *command.Command) bool {
	_, kindMismatch := m.fields[c.Subject]
	kindMismatch = kindMismatch || m.links[c.Subject].Kind == command.Handle
	for _, f := range c.Fields {
		_, isSubject := m.subjects[f.Token]
		_, isLink := m.links[f.Token]
		kindMismatch = kindMismatch || isSubject || isLink
	}
	return kindMismatch
}

// taken reports whether the token of one of c's links is in use.
func (m *model) taken(c *command.Command) bool {
	for _, l := range c.Links {
		_, isSubject := m.subjects[l.Token]
		_, isField := m.fields[l.Token]
		_, isLink := m.links[l.Token]
		if isSubject || isField || isLink {
			return true
		}
	}
	return false
}

// linksOf returns the tokens of a subject's links in order.
func (m *model) linksOf(subject cloakroom.RecordToken) (tokens []cloakroom.RecordToken) {
	for token, link := range m.links {
		if link.owner == subject {
			tokens = append(tokens, token)
		}
	}
	slices.SortFunc(tokens, compareTokens)
	return tokens
}

// write changes the model, and returns the code, for the kinds that write.
func (m *model) write(c *command.Command, s command.SubjectRecord, exists bool) command.Code {
	gone := exists && !s.Erased && s.Expiry != 0 && s.Expiry <= m.seconds()
	puts := c.Kind == command.Put || c.Kind == command.Bind
	if c.Kind == command.Touch || c.Kind == command.Reseal {
		return m.retain(c, s, exists, gone)
	}
	if code := m.refuse(c, s, exists, gone); code != 0 {
		return code
	}
	if c.Kind == command.Expire && c.Flags&command.HasExpected != 0 {
		m.recordChanges(c, s.Domain, Changed)
		m.setFields(c, false)
		return command.Done
	}
	if c.Kind == command.Expire {
		m.recordChanges(c, s.Domain, Expired)
		delete(m.subjects, c.Subject)
		m.setFields(c, false)
		m.unlink(c, nil)
		return command.Done
	}
	if exists && s.KeyTag != (command.KeyTag{}) && c.Kind != command.Erase {
		m.superseded = append(m.superseded, supersededWrite{supersededKey{c.Subject, s.KeyTag}, s.Version})
	}
	next := command.SubjectRecord{Version: c.Version, Domain: c.Domain, KeyTag: c.KeyTag, Expiry: c.Expiry}
	code := command.Created
	switch {
	case c.Kind == command.Erase:
		next.Domain, next.Expiry, next.Erased = s.Domain, m.seconds(), true
		code = command.Erased
		m.recordChanges(c, s.Domain, Erased)
	case c.Kind == command.Merge:
		next.Domain, next.Expiry = s.Domain, cmp.Or(c.Expiry, s.Expiry)
		code = command.Merged
	case exists && !gone:
		code = command.Replaced
		if c.Flags&command.LaterExpiry != 0 && c.Expiry != 0 && (s.Expiry == 0 || s.Expiry > c.Expiry) {
			next.Expiry = s.Expiry
		}
	}
	if puts && gone && s.Domain != c.Domain {
		m.changes = append(m.changes, Change{c.Subject, s.Domain, Expired, 0})
	}
	m.subjects[c.Subject] = next
	m.setFields(c, c.Kind != command.Erase)
	if next.Erased {
		m.unlink(c, &next)
		return code
	}
	kind := Changed
	if !exists {
		kind = Created
	}
	m.recordChanges(c, next.Domain, kind)
	for _, l := range c.Links {
		m.links[l.Token] = modelLink{c.Subject, l}
		if l.Kind == command.Secondary {
			m.changes = append(m.changes, Change{l.Token, l.Domain, Created, 0})
		}
	}
	return code
}

// retain is write for a touch or a reseal.
func (m *model) retain(c *command.Command, s command.SubjectRecord, exists, gone bool) command.Code {
	kind := Changed
	switch {
	case !exists || s.Erased || gone && c.Kind == command.Reseal:
		return command.NotFound
	case c.Flags&command.HasExpected == 0 || c.Expected != s.Version:
		return command.VersionMismatch
	case c.Kind == command.Reseal:
		m.setFields(c, true)
		if c.Expiry == 0 || s.Expiry != 0 && c.Expiry > s.Expiry {
			s.Expiry = c.Expiry
		}
	case len(c.Fields) > 0:
		return command.Malformed
	case gone:
		kind = Expired
	case c.Expiry != 0 && c.Expiry <= m.seconds():
		s.Expiry, kind = c.Expiry, Expired
	}
	m.subjects[c.Subject] = s
	m.recordChanges(c, s.Domain, kind)
	return command.Done
}

// refuse returns the code with which a command is refused, or 0 if it takes effect.
func (m *model) refuse(c *command.Command, s command.SubjectRecord, exists, gone bool) command.Code {
	keyUsed := exists && c.KeyTag != command.KeyTag{} && c.KeyTag == s.KeyTag
	differs := c.Flags&command.HasExpected != 0 && (!exists || c.Expected != s.Version)
	puts := c.Kind == command.Put || c.Kind == command.Bind
	switch {
	case c.Kind == command.Expire && (!exists || s.Erased):
		return command.NotFound
	case c.Kind == command.Expire && c.Flags&command.HasExpected != 0 && differs:
		return command.VersionMismatch
	case c.Kind == command.Expire && c.Flags&command.HasExpected != 0:
		return 0
	case c.Kind == command.Expire && (!gone || c.Expiry != s.Expiry):
		return command.VersionMismatch
	case c.Kind == command.Expire:
		return 0
	case c.Kind == command.Erase && !exists:
		return command.NotFound
	case c.Kind == command.Erase && s.Erased:
		return command.AlreadyErased
	case exists && s.Erased:
		return command.Erased
	case keyUsed && (c.Version != s.Version || c.Kind == command.Erase):
		return command.TagConflict
	case keyUsed:
		return command.Replayed
	case exists && c.KeyTag != (command.KeyTag{}) && c.Kind != command.Erase && m.passedBy(c) != nil:
		if *m.passedBy(c) == c.Version {
			return command.Replayed
		}
		return command.TagConflict
	case c.Kind == command.Merge && (!exists || gone):
		return command.NotFound
	case puts && !exists && c.Flags&command.ReplaceOnly != 0:
		return command.NotFound
	case differs || puts && gone && c.Flags&command.HasExpected != 0:
		return command.VersionMismatch
	case puts && exists && c.Flags&command.CreateOnly != 0:
		return command.Exists
	case puts && exists && (!gone || len(m.linksOf(c.Subject)) > 0) && c.Domain != s.Domain:
		return command.Exists
	case m.taken(c):
		return command.Bound
	case len(m.linksOf(c.Subject))+len(c.Links) > command.MaxLinks:
		return command.TooManyLinks
	}
	return 0
}

// passedBy returns the version of the newest superseded write that had the command's key, or nil.
func (m *model) passedBy(c *command.Command) *cloakroom.Version {
	for _, w := range slices.Backward(m.superseded) {
		if w.supersededKey == (supersededKey{c.Subject, c.KeyTag}) {
			return &w.version
		}
	}
	return nil
}

func (m *model) setFields(c *command.Command, keep bool) {
	for _, f := range c.Fields {
		delete(m.fields, f.Token)
		if keep && f.Record != nil {
			m.fields[f.Token] = string(f.Record)
		}
	}
}

// unlink removes the links of a deleted subject. If the subject was erased, its secondary pseudonyms become tombstones.
func (m *model) unlink(c *command.Command, erased *command.SubjectRecord) {
	for _, token := range m.linksOf(c.Subject) {
		link := m.links[token]
		delete(m.links, token)
		if erased != nil && link.Kind == command.Secondary {
			m.subjects[token] = command.SubjectRecord{
				Version: erased.Version, Domain: link.Domain, Expiry: erased.Expiry, Erased: true,
			}
		}
	}
}

// recordChanges records a change of a subject and of each of its secondary pseudonyms.
func (m *model) recordChanges(c *command.Command, domain cloakroom.Domain, kind ChangeKind) {
	m.changes = append(m.changes, Change{c.Subject, domain, kind, 0})
	for _, token := range m.linksOf(c.Subject) {
		if link := m.links[token]; link.Kind == command.Secondary {
			m.changes = append(m.changes, Change{token, link.Domain, kind, 0})
		}
	}
}

// subject returns the subject record under a token, links and secondary pseudonyms included.
func (m *model) subject(token cloakroom.RecordToken) (command.SubjectRecord, bool) {
	if link := m.links[token]; link.Kind == command.Secondary {
		return command.SubjectRecord{Domain: link.Domain, Secondary: true, Sealed: link.Record}, true
	}
	s, ok := m.subjects[token]
	for _, link := range m.linksOf(token) {
		s.Links = append(append(s.Links, byte(m.links[link].Kind)), link[:]...)
	}
	return s, ok
}

// stored returns what the machine keeps under each token.
func (m *model) stored() (records map[cloakroom.RecordToken][]byte, entryFlags map[cloakroom.RecordToken]flags) {
	records, entryFlags = map[cloakroom.RecordToken][]byte{}, map[cloakroom.RecordToken]flags{}
	for token, record := range m.fields {
		records[token] = []byte(record)
	}
	for token, link := range m.links {
		entryFlags[token] = subject
		records[token] = append([]byte{0x30}, link.Record...)
	}
	for _, tokens := range [][]cloakroom.RecordToken{slices.Collect(maps.Keys(m.subjects)), slices.Collect(maps.Keys(m.links))} {
		for _, token := range tokens {
			if s, ok := m.subject(token); ok {
				entryFlags[token] = subject
				records[token] = s.Append(nil)
			}
		}
	}
	return records, entryFlags
}

// erased counts the tombstones.
func (m *model) erased() (n int) {
	for _, s := range m.subjects {
		if s.Erased {
			n++
		}
	}
	return n
}

// stream returns the snapshot that the model's state should produce.
func (m *model) stream() []byte {
	records, entryFlags := m.stored()
	h := header{applied: m.applied, hash: m.hash, time: m.time, schema: m.schema, records: uint64(len(records)),
		living: uint64(len(m.subjects) - m.erased()), erased: uint64(m.erased()), superseded: uint32(len(m.superseded))}
	out := h.append(nil)
	for _, token := range slices.SortedFunc(maps.Keys(records), compareTokens) {
		out = appendRecord(out, &token, records[token], entryFlags[token])
	}
	for i := range m.superseded {
		out = m.superseded[i].append(out)
	}
	sum := sha256.Sum256(out)
	return append(out, sum[:]...)
}

// expired returns the subjects that a sweep should find.
func (m *model) expired(after cloakroom.RecordToken, now uint32) (tokens []cloakroom.RecordToken) {
	for token, s := range m.subjects {
		if !s.Erased && s.Expiry != 0 && s.Expiry <= now && compareTokens(token, after) > 0 {
			tokens = append(tokens, token)
		}
	}
	slices.SortFunc(tokens, compareTokens)
	return tokens
}

// living lists the living subjects after a token.
func (m *model) living(after cloakroom.RecordToken) (tokens []cloakroom.RecordToken) {
	for token, s := range m.subjects {
		if !s.Erased && compareTokens(token, after) > 0 {
			tokens = append(tokens, token)
		}
	}
	slices.SortFunc(tokens, compareTokens)
	return tokens
}

func compareTokens(a, b cloakroom.RecordToken) int { return bytes.Compare(a[:], b[:]) }
