package subjects

import (
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/record"
)

// read is the working memory of one read. It holds pseudonyms, record tokens and encrypted records, never a
// value. It is reused, so that a read allocates nothing per pseudonym.
type read struct {
	scope  readScope
	query  *api.Query
	action actions.Action
	caller *access.Caller
	entry  gate.Entry
	fields []*access.Field // the fields that were requested and are granted
	names  []string        // names of fields, for the audit entry
	form   policy.Form
	waits  []cloakroom.Index // the writes that must be seen

	withheld uint64 // see [api.SubjectReply.Withheld]
	narrowed bool   // see [api.SubjectReply.Narrowed]

	budgetWait time.Duration // time until the ids that are over the budget may fit

	ids      []cloakroom.Pseudonym
	columns  int // tokens per id: one per field, and the subject's own for a single read
	slots    []cloakroom.Slot
	order    []uint16 // position in shard order → position in ids
	tokens   []cloakroom.RecordToken
	column   []cloakroom.RecordToken // tokens of one field, in the order of ids
	at       []uint16                // position in ids → position in shard order
	bounds   [cloakroom.MaxShards + 1]uint16
	parts    []cluster.Part
	records  command.Records
	buffers  *recordBuffers // nil in a follow-up read
	states   []idState
	found    int
	openers  []*record.Opener // one for each field
	slowKeys []record.SlowKey
	single   [1]cloakroom.Pseudonym
	domain   cloakroom.Domain      // domain of the id of a single read, or of the scope
	shown    []cloakroom.Pseudonym // the people in the reply, for the audit entry
	hits     []cloakroom.Pseudonym // the memory for the page of a search

	derivations int  // rounds of key derivation so far
	lapsed      bool // a value that was fetched has expired

	second           *read // follow-up read for the ids that have none of the fields
	secondaryTargets *read // follow-up read for the subjects to which secondary pseudonyms point
	secondary        secondaries
	asked            []uint16 // maps positions among the ids of a follow-up read to positions in the request

	confirmation *read         // follow-up read for the doubts
	doubts       []doubt       // the ids that a leader must confirm
	confirmTime  time.Duration // how long the request has waited for that
	shared       bool          // this follow-up read uses [cluster.Cluster.ReadShared]
}

// withFollowUps returns r and its follow-up reads.
func (r *read) withFollowUps() [4]*read {
	return [...]*read{r, r.second, r.secondaryTargets, r.confirmation}
}

// readScope holds the parameters of a read besides its query. A handler sets it before it authorizes.
type readScope struct {
	name   string   // the action in the audit log, if it differs from the policy action
	field  []byte   // a field that must be allowed; no other is read unless the query names it
	also   [][]byte // more such fields
	domain []byte   // name of the domain, for an action that names one
	hidden bool     // see [api.Search.Hidden]
	report bool     // the read is for a report; see [access.Caller.ForRights]

	candidates bool // the ids are hits of an index, and one that is missing needs no confirmation
	bodyGone   bool // the read has waited for its turn, and what pointed into the request's body is invalid
}

// idState is the result of a read for one id.
type idState uint8

const (
	absent       idState = iota // does not exist, or the caller may not see it
	present                     // the id has at least one record to decrypt
	bare                        // exists, but has none of the fields
	late                        // like present, but the records are in read.second
	viaSecondary                // like present, but the records are in read.secondaryTargets
	unreachable                 // the id's shard could not answer in time, or may have lost it
)

// reads is a pool of working memory.
type reads struct {
	pool    sync.Pool
	buffers recordBuffers
}

func (p *reads) get() *read {
	if r, _ := p.pool.Get().(*read); r != nil {
		return r
	}
	return &read{
		buffers:          &p.buffers,
		second:           &read{},
		secondaryTargets: &read{secondary: secondaries{every: true}},
		confirmation:     &read{},
	}
}

// put wipes the pseudonyms and keys that r owns, and returns r to the pool.
func (p *reads) put(r *read) {
	r.scope = readScope{}
	r.query = nil
	r.caller = nil
	r.entry = gate.Entry{}
	r.confirmTime = 0
	r.records.Limit = 0
	for _, b := range []*read{r.second, r.secondaryTargets, r.confirmation} {
		b.caller = nil
		b.waits = nil
		b.fields = nil
		b.openers = nil
		b.slowKeys = nil
		b.ids = emptyIDs(b.ids, 0)
	}
	r.shown = emptyIDs(r.shown, 0)
	r.hits = emptyIDs(r.hits, 0)
	clear(r.single[:])
	clear(r.slowKeys)
	r.slowKeys = r.slowKeys[:0]
	r.closeOpeners()
	if cap(r.records.Buf) > largeBufferBytes {
		r.dropRecords()
	}
	p.pool.Put(r)
}

func (r *read) closeOpeners() {
	for _, o := range r.openers {
		o.Close()
	}
	r.openers = r.openers[:0]
}

// sortByShard is a counting sort of the ids by the shard that owns them.
func (r *read) sortByShard(rules *access.Rules) {
	shards := len(rules.View.Shards)
	clear(r.bounds[:shards+1])
	for _, slot := range r.slots {
		r.bounds[rules.View.ShardOf(slot)+1]++
	}
	for s := range shards {
		r.bounds[s+1] += r.bounds[s]
	}
	next := r.bounds
	for i, slot := range r.slots {
		shard := rules.View.ShardOf(slot)
		position := next[shard]
		r.order[position] = uint16(i)
		r.at[i] = position
		next[shard]++
	}
}

// dropHidden drops the field records of id i that the caller may not see, and returns how many are left.
func (r *read) dropHidden(i int) (left int) {
	first := int(r.at[i]) * r.columns
	for k := first; k < first+len(r.fields); k++ {
		rec := r.records.At(k)
		if rec == nil {
			continue
		}
		if r.visible(r.fields[k-first], rec) {
			left++
		} else {
			r.records.Spans[k] = command.Span{}
		}
	}
	return left
}

// record returns the encrypted record of field c of id i, or nil.
func (r *read) record(i, c int) []byte {
	return r.records.At(int(r.at[i])*r.columns + c)
}

// token returns the token of field c of id i.
func (r *read) token(i, c int) *cloakroom.RecordToken {
	return &r.tokens[int(r.at[i])*r.columns+c]
}

// visible reports whether a field record is unexpired by shard time and belongs to a domain of the grant.
// It trusts the header, which is authenticated only when the record is decrypted.
func (r *read) visible(f *access.Field, rec []byte) bool {
	var header record.Header
	if header.Parse(rec) != nil {
		return true // let decryption report the error
	}
	if dates.Passed(f.ExpiryOf(&header), r.records.Time) {
		r.lapsed = true
		return false
	}
	return r.covers(header.Domain)
}

// subject returns the subject record of id i, which is number c among the records fetched for
// that id. It returns false if the record is missing, erased, expired or outside the caller's domains.
func (r *read) subject(i, c int) (command.SubjectRecord, bool) {
	return r.visibleSubject(r.record(i, c))
}

// erased reports whether the last record that r has fetched for id i is a tombstone in a domain of the caller.
func (r *read) erased(i int) bool {
	rec := r.record(i, r.columns-1)
	if rec == nil {
		return false
	}
	subject, err := command.DecodeSubject(rec)
	return err == nil && subject.Erased && r.covers(subject.Domain)
}

// visibleSubject decodes a subject record, which may be nil, as [read.subject] does.
func (r *read) visibleSubject(rec []byte) (command.SubjectRecord, bool) {
	if rec == nil {
		return command.SubjectRecord{}, false
	}
	subject, err := command.DecodeSubject(rec)
	if err != nil || subject.Erased || dates.Passed(subject.Expiry, r.records.Time) || !r.covers(subject.Domain) {
		return command.SubjectRecord{}, false
	}
	return subject, true
}

// inheritFrom makes b a follow-up read of r. It reads the same fields, and the subject records.
func (b *read) inheritFrom(r *read) {
	b.caller = r.caller
	b.waits = r.waits
	b.fields = r.fields
	b.openers = r.openers
	b.form = r.form
	b.columns = len(r.fields) + 1
	b.slowKeys = r.slowKeys
	b.scope.hidden = r.scope.hidden
	b.records.Limit = r.records.Limit
}

// position maps position i of the request to a position in the follow-up read b.
func (b *read) position(i int) int {
	j, _ := slices.BinarySearch(b.asked, uint16(i))
	return j
}

// secondaries lists the ids of a read that are secondary pseudonyms in the caller's domains. Only ids without fields
// are checked for being secondary pseudonyms, so other ids cost nothing extra.
type secondaries struct {
	every     bool // this read is of the targets of secondary pseudonyms, whose domains were already checked
	at        []uint16
	tokens    []*cloakroom.RecordToken
	encrypted [][]byte
}

// begin empties the list.
func (a *secondaries) begin() {
	a.at = a.at[:0]
	a.tokens = a.tokens[:0]
	a.encrypted = a.encrypted[:0]
}

// add notes that the id in position i is a secondary pseudonym.
func (a *secondaries) add(i int, token *cloakroom.RecordToken, encrypted []byte) {
	a.at = append(a.at, uint16(i))
	a.tokens = append(a.tokens, token)
	a.encrypted = append(a.encrypted, encrypted)
}

// position maps position i of the request to a position among the secondary pseudonyms and their targets.
func (a *secondaries) position(i int) int {
	j, _ := slices.BinarySearch(a.at, uint16(i))
	return j
}

// covers reports whether the caller may see records of a domain. For the target of a secondary pseudonym it is always
// true, because only the secondary pseudonym's domain counts.
func (r *read) covers(domain cloakroom.Domain) bool {
	return r.secondary.every || r.caller.Grant.Domains.Has(domain)
}

// targetState returns the state of secondary pseudonym j, given the records of its target.
func (r *read) targetState(j int) idState {
	if r.states[j] == unreachable {
		return unreachable
	}
	if _, there := r.subject(j, r.columns-1); !there {
		return absent
	}
	if r.dropHidden(j) == 0 {
		return bare
	}
	return viaSecondary
}

// grow returns s with length n, its content undefined.
func grow[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// emptyIDs wipes a list of pseudonyms, and returns it empty, with room for n. If append had to move a list, its old
// copy would not be wiped.
func emptyIDs(list []cloakroom.Pseudonym, n int) []cloakroom.Pseudonym {
	clear(list)
	return slices.Grow(list[:0], n)
}
