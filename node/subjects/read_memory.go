package subjects

import (
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/gate"
	"cloakroom/node/policy"
	"cloakroom/node/record"
)

// read is the working memory of one read. It holds pseudonyms, tokens and
// sealed records, never a value, and is used again for the next request, so
// that a read allocates nothing per pseudonym.
type read struct {
	scope  readScope
	caller *caller
	entry  gate.Entry
	fields []*field // asked for and granted
	names  []string // of fields, for the audit entry
	form   policy.Form
	waits  []cloakroom.Index // the writes that must be seen

	budgetWait time.Duration // until the ids that are over the budget may fit

	ids     []cloakroom.Pseudonym
	columns int // tokens per id: one per field, and the subject's own for a single read
	slots   []cloakroom.Slot
	order   []uint16 // position in shard order → position in ids
	tokens  []cloakroom.Token
	column  []cloakroom.Token // tokens of one field, in the order of ids
	at      []uint16          // position in ids → position in shard order
	bounds  [cloakroom.MaxShards + 1]uint16
	parts   []cluster.Part
	records command.Records
	states  []idState
	found   int
	openers []*record.Opener // by field
	single  [1]cloakroom.Pseudonym
	domain  cloakroom.Domain      // of the id of a single read, or of the scope
	shown   []cloakroom.Pseudonym // see auditRead

	lapsed   bool         // a value that was fetched has expired
	recalled recollection // of a write that has borrowed this memory

	second *read // for the few ids that have none of the fields: are they there?
	behind *read // for those of them that are aliases: what the subjects have
	alias  aliases
	asked  []uint16 // of a second read: position among its ids → position in the request
}

// readScope is what a read has besides its query. A handler sets it before it authorizes.
type readScope struct {
	name   string // in the audit log, if it is not that of the action
	field  []byte // a field that must be allowed; no other is read unless the query names it
	domain []byte // for an action that names a domain
}

// idState is what routing found out about one id.
type idState uint8

const (
	absent      idState = iota // nothing the caller may know of
	present                    // at least one record to open
	bare                       // the subject is there, without the fields
	late                       // as present, but the records are those of [read.second]
	aliased                    // as present, but the records are those of [read.behind]
	unreachable                // its shard could not answer in time, or may have lost it
)

// reads lends out working memory.
type reads struct{ pool sync.Pool }

func (p *reads) get() *read {
	if r, _ := p.pool.Get().(*read); r != nil {
		return r
	}
	return &read{second: &read{}, behind: &read{alias: aliases{every: true}}}
}

func (p *reads) put(r *read) {
	r.scope, r.caller, r.entry = readScope{}, nil, gate.Entry{}
	for _, b := range []*read{r.second, r.behind} {
		b.caller, b.waits, b.fields, b.openers = nil, nil, nil, nil
		clear(b.ids)
		b.ids = b.ids[:0]
	}
	clear(r.single[:])
	r.closeOpeners()
	p.pool.Put(r)
}

func (r *read) closeOpeners() {
	for _, o := range r.openers {
		o.Close()
	}
	r.openers = r.openers[:0]
}

// sortByShard is a counting sort of the ids by the shard that owns them.
func (r *read) sortByShard(rules *rules) {
	shards := len(rules.view.Shards)
	clear(r.bounds[:shards+1])
	for _, slot := range r.slots {
		r.bounds[rules.view.ShardOf(slot)+1]++
	}
	for s := range shards {
		r.bounds[s+1] += r.bounds[s]
	}
	next := r.bounds
	for i, slot := range r.slots {
		shard := rules.view.ShardOf(slot)
		r.order[next[shard]], r.at[i] = uint16(i), next[shard]
		next[shard]++
	}
}

// dropHidden drops the field records of id i that the caller may not be told,
// and returns how many are left.
func (r *read) dropHidden(i int) (left int) {
	first := int(r.at[i]) * r.columns
	for k := first; k < first+len(r.fields); k++ {
		rec := r.records.At(k)
		switch {
		case rec == nil:
		case r.visible(r.fields[k-first], rec):
			left++
		default:
			r.records.Spans[k] = command.Span{}
		}
	}
	return left
}

// record returns the sealed record of field c of id i, nil if there is none.
func (r *read) record(i, c int) []byte {
	return r.records.At(int(r.at[i])*r.columns + c)
}

// token returns the token of field c of id i.
func (r *read) token(i, c int) *cloakroom.Token {
	return &r.tokens[int(r.at[i])*r.columns+c]
}

// visible says whether a field record has not expired by shard time and
// belongs to a domain of the grant. What stands in its header is proven only
// when it is opened.
func (r *read) visible(f *field, rec []byte) bool {
	var header record.Header
	if header.Parse(rec) != nil {
		return true // let opening it fail loudly
	}
	if expired(f.end(&header), r.records.Time) {
		r.lapsed = true
		return false
	}
	return r.covers(header.Domain)
}

// expired says whether an expiry in unix seconds has passed at the time now,
// in unix milliseconds.
func expired(expiry uint32, now uint64) bool {
	return expiry != 0 && uint64(expiry)*1000 <= now
}

// subject returns the subject record of id i in column c, which may be an
// alias's, if the caller may know of the subject.
func (r *read) subject(i, c int) (command.SubjectRecord, bool) {
	rec := r.record(i, c)
	if rec == nil {
		return command.SubjectRecord{}, false
	}
	subject, err := command.DecodeSubject(rec)
	if err != nil || subject.Erased || expired(subject.Expiry, r.records.Time) || !r.covers(subject.Domain) {
		return command.SubjectRecord{}, false
	}
	return subject, true
}

// sharing makes b a further read of the same request: of the same fields, and
// of the subject records.
func (b *read) sharing(r *read) {
	b.caller, b.waits, b.fields, b.openers, b.form = r.caller, r.waits, r.fields, r.openers, r.form
	b.columns = len(b.fields) + 1
}

// position returns where the id in position i of the request is among those of
// this second read.
func (b *read) position(i int) int {
	j, _ := slices.BinarySearch(b.asked, uint16(i))
	return j
}

// aliases are those ids of a read that are aliases of the caller's domains. An
// id is known to be one only after it turned out to have no field of its own,
// so the ids of a subject that has one name cost nothing for it.
type aliases struct {
	every  bool // this read is of what is behind aliases: their domains decided
	at     []uint16
	tokens []*cloakroom.Token
	sealed [][]byte
}

func (a *aliases) begin() { a.at, a.tokens, a.sealed = a.at[:0], a.tokens[:0], a.sealed[:0] }

// add notes that the id in position i is an alias.
func (a *aliases) add(i int, token *cloakroom.Token, sealed []byte) {
	a.at, a.tokens, a.sealed = append(a.at, uint16(i)), append(a.tokens, token), append(a.sealed, sealed)
}

// position returns where the id in position i of the request is among the
// aliases, in whose order their subjects were read.
func (a *aliases) position(i int) int {
	j, _ := slices.BinarySearch(a.at, uint16(i))
	return j
}

// covers says whether what belongs to a domain may be answered. Behind an alias
// everything may: it is the alias's domain that the caller asks in.
func (r *read) covers(domain cloakroom.Domain) bool {
	return r.alias.every || r.caller.grant.Domains.Has(domain)
}

// stateBehind judges the subject behind alias j.
func (r *read) stateBehind(j int) idState {
	if r.states[j] == unreachable {
		return unreachable
	}
	if _, there := r.subject(j, r.columns-1); !there {
		return absent
	}
	if r.dropHidden(j) == 0 {
		return bare
	}
	return aliased
}

// grow returns s with length n, its content undefined.
func grow[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}
