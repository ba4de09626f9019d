package api

import (
	"context"
	"strconv"
	"time"

	"cloakroom"
	"cloakroom/internal/idtext"
	"cloakroom/securemem"
)

// headroom is kept free in front of every answer: the connection copies the
// response header there, so that header and body leave in one write.
const headroom = 512

// scratchSize is the initial size of a reply's scratch space. Longer values are rare, and get their own buffer.
const scratchSize = 1 << 10

// reply is JSON under construction in guarded memory. If it fails to grow, err is set and later calls do nothing.
//
//	first buffer:   scratch | headroom | JSON …
//	later buffers:            headroom | JSON …
type reply struct {
	ctx    context.Context
	pool   *securemem.Pool
	err    error
	size   int // expected size of the JSON
	widest int // expected size of the scratch

	buf     []byte // headroom and what is written of the JSON
	scratch []byte

	first *securemem.Buffer // holds the scratch, and the JSON until it grows
	grown *securemem.Buffer // holds the JSON once it has grown
	wide  *securemem.Buffer // a larger scratch
	own   securemem.Buffer  // what first points to
}

// begin takes memory for about size bytes of JSON. holding says that the request already holds a guarded buffer,
// for its body.
func (r *reply) begin(ctx context.Context, pool *securemem.Pool, size int, holding bool) error {
	size = min(size, pool.MaxBuffer()-scratchSize-headroom)
	get := pool.GetInto
	if holding {
		get = pool.MoreInto
	}
	first := &r.own
	if err := get(ctx, first, scratchSize+headroom+size); err != nil {
		return err
	}
	b := first.Bytes()
	b = b[:cap(b)]
	*r = reply{
		ctx: ctx, pool: pool, first: first, own: r.own, size: r.size, widest: r.widest,
		scratch: b[:0:scratchSize],
		buf:     b[scratchSize : scratchSize+headroom],
	}
	return nil
}

// expect sets the sizes of the buffers that the reply takes next, so that it takes each only once.
func (r *reply) expect(size AnswerSize) {
	r.size = size.JSON
	r.widest = size.Scratch
}

// release wipes the memory and gives it back.
func (r *reply) release() {
	for _, buf := range [...]*securemem.Buffer{r.first, r.grown, r.wide} {
		if buf != nil {
			buf.Release()
		}
	}
	*r = reply{}
}

// reserve makes sure that n more bytes fit, and reports whether they do.
func (r *reply) reserve(n int) bool {
	if cap(r.buf)-len(r.buf) >= n {
		return r.err == nil
	}
	return r.enlarge(n)
}

// enlarge moves the JSON to a buffer of the expected size, or of twice the present one. The first buffer
// stays: its scratch may hold the value that is being written.
func (r *reply) enlarge(n int) bool {
	if r.err != nil {
		return false
	}
	if r.first == nil { // this is the first write to a ResolveReply, whose prepare takes no memory
		r.err = r.begin(r.ctx, r.pool, r.size, true)
		if r.err == nil {
			r.buf = append(r.buf, `{"subjects":{`...)
		}
		return r.reserve(n)
	}
	need := len(r.buf) + n
	size := max(need, min(max(2*cap(r.buf), headroom+r.size), r.pool.MaxBuffer()))
	larger, err := r.pool.More(r.ctx, size)
	if err != nil {
		r.err = err
		return false
	}
	b := larger.Bytes()
	r.buf = append(b[:0:cap(b)], r.buf...)
	if r.grown != nil {
		r.grown.Release()
	}
	r.grown = larger
	return true
}

// Scratch returns guarded memory of length 0 and capacity at least n, for decrypting a value before it is passed
// to Value. The next call reuses or wipes that memory. Scratch returns nil if no memory is available, and the
// next call of Value returns the error.
func (r *reply) Scratch(n int) []byte {
	if cap(r.scratch) < n {
		if r.err != nil {
			return nil
		}
		wide, err := r.pool.More(r.ctx, max(n, min(r.widest, r.pool.MaxBuffer())))
		if err != nil {
			r.err = err
			return nil
		}
		if r.wide != nil {
			r.wide.Release()
		}
		r.wide = wide
		r.scratch = wide.Bytes()[:0]
	}
	return r.scratch[:0]
}

// Value writes one field of the subject begun last. quotedName is the quoted
// name with its colon, such as `"email":`; value is valid UTF-8, or raw
// JSON when rawJSON is set. It returns [cloakroom.ErrTooLarge] or
// [cloakroom.ErrOverloaded] when the reply cannot grow.
func (r *reply) Value(quotedName, value []byte, rawJSON bool) error {
	fixed := len(quotedName) + len(`,""`)
	if cap(r.buf)-len(r.buf) < fixed+maxEscape*len(value) {
		need := len(value)
		if !rawJSON {
			need = quotedLen(value)
		}
		if !r.reserve(fixed + need) {
			return r.err
		}
	}
	if r.err != nil {
		return r.err
	}
	buf := r.buf
	if buf[len(buf)-1] != '{' {
		buf = append(buf, ',')
	}
	buf = append(buf, quotedName...)
	if rawJSON {
		buf = append(buf, value...)
	} else {
		buf = appendQuoted(buf, value)
	}
	r.buf = buf
	return nil
}

// SubjectReply is the answer to GET /v1/subjects/{id}:
// Begin, Value for each field, End.
type SubjectReply struct {
	reply
	version cloakroom.Version
	values  int

	// Lapsed says that a value has expired since the subject got this version. Set it after Begin.
	Lapsed bool
	// Withheld has bit i set if the grant or the purpose withholds the i-th requested field.
	Withheld uint64
	// Narrowed says that values are masked, or that a field is withheld, named or not.
	Narrowed bool

	renew     []byte // the names for the header Cloakroom-Renew, each with a comma after it; nil for no header
	renewText [maxWithheld + len(",*,")]byte
}

// NewSubjectReply takes guarded memory for one answer. The server makes its
// replies itself; this is for tests of a service.
func NewSubjectReply(ctx context.Context, pool *securemem.Pool) (*SubjectReply, error) {
	r := new(SubjectReply)
	return r, r.begin(ctx, pool, 2<<10, false)
}

// Begin starts the answer.
func (r *SubjectReply) Begin(id cloakroom.Pseudonym, version cloakroom.Version) {
	r.version, r.values, r.Lapsed = version, 0, false
	if !r.reserve(128) {
		return
	}
	buf := append(r.buf, `{"id":"`...)
	buf = id.AppendText(buf)
	buf = append(buf, `","version":"`...)
	buf = appendVersion(buf, version)
	r.buf = append(buf, `","fields":{`...)
}

// Value writes one field, and counts it.
func (r *SubjectReply) Value(quotedName, value []byte, rawJSON bool) error {
	r.values++
	return r.reply.Value(quotedName, value, rawJSON)
}

// End closes the answer.
func (r *SubjectReply) End() {
	if r.reserve(2) {
		r.buf = append(r.buf, '}', '}')
	}
}

// Content returns the JSON, in guarded memory that is valid until Release, or the error if the reply could not grow.
func (r *SubjectReply) Content() ([]byte, error) { return r.buf[headroom:], r.err }

// Release wipes the answer.
func (r *SubjectReply) Release() {
	r.release()
	r.Withheld = 0
	r.Narrowed = false
}

// ResolveReply is the reply to POST /v1/resolve. For each id of the query, in their order, call either Missing, or
// Unavailable, or Begin, then Value for each field, then End.
type ResolveReply struct {
	reply
	// Withheld is like [SubjectReply.Withheld].
	Withheld uint64

	partial     partial
	subjects    int
	begun       int // where the last subject starts in buf
	missing     []cloakroom.Pseudonym
	unavailable []cloakroom.Pseudonym
	order       order

	listsBudget bool // the query has PartialBudget
	overBudget  []cloakroom.Pseudonym
	budgetWait  time.Duration
}

// NewResolveReply prepares one answer to q. The server makes its replies itself;
// this is for tests of a service.
func NewResolveReply(ctx context.Context, pool *securemem.Pool, q *Query) (*ResolveReply, error) {
	r := new(ResolveReply)
	r.prepare(ctx, pool, q)
	r.reserve(1)
	return r, r.err
}

// prepare estimates the size of the reply, for typical names and addresses, but takes no memory until the first
// write. So a request holds none while it waits for shards and the audit log, and then gets memory that is
// still in the processor's cache.
func (r *ResolveReply) prepare(ctx context.Context, pool *securemem.Pool, q *Query) {
	each := cloakroom.PseudonymTextLen + len(`"":{},`)
	for _, name := range q.Fields {
		each += len(name) + len(`"":"",`) + 32
	}
	r.ctx, r.pool, r.size = ctx, pool, 128+len(q.IDs)*each
	r.listsBudget = q.PartialBudget
}

// Begin starts the subject id.
func (r *ResolveReply) Begin(id cloakroom.Pseudonym) {
	if r.nextInOrder(`{`) || !r.reserve(cloakroom.PseudonymTextLen+len(`,"":{`)) {
		return
	}
	buf := r.buf
	if r.subjects > 0 {
		buf = append(buf, ',')
	}
	r.subjects++
	r.begun = len(buf)
	buf = append(buf, '"')[:r.begun+1+cloakroom.PseudonymTextLen]
	idtext.Format((*idtext.Text)(buf[r.begun+1:]), &id)
	r.buf = append(buf, '"', ':', '{')
}

// End closes the subject begun last.
func (r *ResolveReply) End() {
	if !r.reserve(1) {
		return
	}
	r.buf = append(r.buf, '}')
	if len(r.partial.spellings) > 0 && !r.order.used {
		r.respell(r.begun)
	}
}

// Missing lists id as one that does not exist or that the caller may not see.
func (r *ResolveReply) Missing(id cloakroom.Pseudonym) {
	r.nextInOrder(`null`)
	r.missing = appendWiping(r.missing, id)
}

// Unavailable lists id as one whose shard could not answer in time.
func (r *ResolveReply) Unavailable(id cloakroom.Pseudonym) {
	r.nextInOrder(`null`)
	r.unavailable = appendWiping(r.unavailable, id)
}

// OverBudget lists the ids that did not fit a budget. They may fit after wait; 0: never.
// The reply keeps the slice until it is released.
func (r *ResolveReply) OverBudget(ids []cloakroom.Pseudonym, wait time.Duration) {
	r.overBudget, r.budgetWait = ids, wait
}

// Content completes the JSON and returns it, in guarded memory that is valid until Release, or the error if the
// reply could not grow. Call it only once.
func (r *ResolveReply) Content() ([]byte, error) {
	r.finish()
	if r.err != nil {
		return nil, r.err
	}
	return r.buf[headroom:], nil
}

// Release wipes the answer. The lists keep their memory for the next one.
func (r *ResolveReply) Release() {
	r.release()
	r.Withheld = 0
	r.partial = partial{}
	r.order.reset()
	r.listsBudget, r.overBudget, r.budgetWait = false, nil, 0
	clear(r.missing)
	clear(r.unavailable)
	r.subjects, r.missing, r.unavailable = 0, r.missing[:0], r.unavailable[:0]
}

// finish writes the members that follow the subjects.
func (r *ResolveReply) finish() {
	if r.order.used {
		r.write(`],"missing":[`)
	} else {
		r.write(`},"missing":[`)
	}
	r.listIDs(r.missing)
	if len(r.unavailable) > 0 {
		r.write(`],"unavailable":[`)
		r.listIDs(r.unavailable)
	}
	if r.listsBudget {
		r.write(`],"over_budget":[`)
		r.listIDs(r.overBudget)
	}
	if r.partial.asked {
		r.write(`],"invalid":[`)
		r.listInvalid()
	}
	r.write(`]}`)
}

func (r *reply) write(text string) {
	if r.reserve(len(text)) {
		r.buf = append(r.buf, text...)
	}
}

func (r *ResolveReply) listIDs(ids []cloakroom.Pseudonym) {
	for i, id := range ids {
		if !r.reserve(cloakroom.PseudonymTextLen + len(`,""`)) {
			return
		}
		buf := r.buf
		if i > 0 {
			buf = append(buf, ',')
		}
		r.buf = append(id.AppendText(append(buf, '"')), '"')
		if len(r.partial.spellings) > 0 {
			r.respell(len(buf))
		}
	}
}

func appendVersion(buf []byte, v cloakroom.Version) []byte {
	const digits = "0123456789abcdef"
	for _, c := range v {
		buf = append(buf, digits[c>>4], digits[c&0xf])
	}
	return buf
}

func appendInt(buf []byte, n int) []byte { return strconv.AppendInt(buf, int64(n), 10) }
