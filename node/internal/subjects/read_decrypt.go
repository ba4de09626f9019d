package subjects

import (
	"cloakroom"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
)

// decryptPage decrypts the fetched records into reply. It runs inside securemem.Do, and allocates nothing unless
// a field is slow.
func (r *read) decryptPage(ids []cloakroom.Pseudonym, reply *api.ResolveReply) error {
	for i, id := range ids {
		switch r.states[i] {
		case absent:
			reply.Missing(id)
		case unreachable:
			reply.Unavailable(id)
		default:
			reply.Begin(id)
			if from, at := r.recordsOf(i); from != nil {
				if err := from.decryptFields(at, reply); err != nil {
					return err
				}
			}
			reply.End()
		}
	}
	return nil
}

// recordsOf returns the read that holds the records of id i, and their position there. It returns nil if the id
// has no visible value.
func (r *read) recordsOf(i int) (*read, int) {
	switch r.states[i] {
	case present:
		return r, i
	case late:
		return r.second, r.second.position(i)
	case viaSecondary:
		return r.secondaryTargets, r.secondary.position(i)
	}
	return nil, 0
}

// value decrypts the first field of id i into the query's memory. It returns nil if no value is visible.
func (r *read) value(i int, query *search.Query) ([]byte, error) {
	from, at := r.recordsOf(i)
	if from == nil {
		return nil, nil
	}
	return query.Open(from.token(at, 0), from.record(at, 0))
}

// matches reports whether the visible values of id i match the query. The read and the query have the same fields.
func (r *read) matches(i int, query *search.Query) (bool, error) {
	from, at := r.recordsOf(i)
	if from == nil {
		return false, nil
	}
	return query.Test(func(k int) (*cloakroom.RecordToken, []byte) { return from.token(at, k), from.record(at, k) })
}

// inDomain reports whether id i, which has a visible first field, is a pseudonym of a domain.
func (r *read) inDomain(i int, domain cloakroom.Domain) bool {
	if r.states[i] == present {
		header, err := record.ParseHeader(r.record(i, 0))
		return err == nil && header.Domain == domain
	}
	subject, there := r.second.subject(r.second.position(i), r.second.columns-1)
	return there && subject.Domain == domain
}

// subjectFound returns the read that has the records of a single subject, and its version.
func (r *read) subjectFound() (from *read, version cloakroom.Version, err error) {
	from = r
	switch r.states[0] {
	case unreachable:
		return nil, version, cloakroom.ErrUnavailable
	case absent:
		return nil, version, cloakroom.ErrNotFound
	case viaSecondary, bare: // a read of one subject has the state bare only if its id is a secondary pseudonym
		from = r.secondaryTargets
	}
	subject, there := from.subject(0, from.columns-1)
	if !there {
		return nil, version, cloakroom.ErrNotFound
	}
	return from, subject.Version, nil
}

// decryptSubject decrypts the fields of a single read into reply.
// It sets reply.Lapsed if a value has expired since that version.
func (r *read) decryptSubject(id cloakroom.Pseudonym, version cloakroom.Version, reply *api.SubjectReply) error {
	reply.Begin(id, version)
	reply.Lapsed = r.lapsed
	if err := r.decryptFields(0, reply); err != nil {
		return err
	}
	reply.End()
	return nil
}

// valueWriter is the part of a reply that takes values.
type valueWriter interface {
	Scratch(n int) []byte
	Value(quotedName, value []byte, rawJSON bool) error
}

// decryptFields decrypts the remaining records of id i into reply, and masks them if the form requires it.
func (r *read) decryptFields(i int, reply valueWriter) error {
	for c, f := range r.fields {
		rec := r.record(i, c)
		if rec == nil {
			continue
		}
		scratch := reply.Scratch(len(rec) + record.MaskBound(f.RecordType, len(rec)))
		if scratch == nil {
			return cloakroom.ErrOverloaded
		}
		value, err := r.openers[c].Value(scratch, r.token(i, c), rec)
		if err == nil && f.Slow {
			value, err = r.openers[c].OpenSlow(value, r.slowKeys)
		}
		if err != nil {
			return err
		}
		if r.form != policy.Plain { // every form other than plain is masked
			if value, err = record.Mask(scratch[len(rec):len(rec)], f.RecordType, value); err != nil {
				return err
			}
		}
		if err := reply.Value(f.QuotedName, value, f.RecordType.RawJSON()); err != nil {
			return err
		}
	}
	return nil
}
