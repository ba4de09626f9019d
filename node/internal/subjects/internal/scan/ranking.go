package scan

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/problem"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// Row is a subject with the values by which it is sorted. Sealed is encrypted like a value of the subject field, under
// the subject's record token. For each field of the order, its plaintext has:
//
//	offset  size  content
//	0       2     length of the value, big-endian; 0 if there is none
//	2       256   the value as [search.Sortable] cuts it, filled up with zeros
type Row struct {
	Shard     cloakroom.ShardID     `json:"shard"`
	Token     cloakroom.RecordToken `json:"token"`
	Encrypted []byte                `json:"sealed"`
}

const cellBytes = 2 + search.SortedBytes

var errOldCursor = problem.Malformed("cursor is under a key that this node does not have, as after a rotation: begin at the first page")

// plainRow is a decrypted row.
type plainRow struct {
	token  cloakroom.RecordToken
	values [search.MaxFields][]byte // in memory
	memory []byte                   // guarded
	set    bool
}

// ranking keeps the first rows in a sort order. They stay encrypted, so its guarded memory does not grow with their number.
type ranking struct {
	rows []Row // in order, up to the limit

	s        *Searcher
	order    *Order
	limit    int
	fields   []*access.Field  // those of the order, and then the other listed ones
	listed   []int            // positions in fields; if there are any, a person needs a value in one of them
	openers  []*record.Opener // for fields
	opener   *record.Opener   // for rows
	collator *search.Collator
	began    time.Time
	pacer    wait.Pacer

	buffer            *securemem.Buffer
	value             []byte   // guarded
	after, last, a, b plainRow // only a row between after and last can be among the first

	// The current batch.
	ids            [sortBatch]cloakroom.Pseudonym
	tokens         []cloakroom.RecordToken // one field after the other
	records, links command.Records
}

func (s *Searcher) newRanking(ctx context.Context, request *searchRequest) (_ *ranking, err error) {
	order := request.Order
	r := &ranking{s: s, order: order, limit: request.Limit, began: time.Now(), pacer: wait.Pacer{Reads: s.Reads}}
	numbers := slices.Clone(order.By)
	if order.Everybody {
		for _, number := range append([]cloakroom.FieldNumber{request.Field}, request.More...) {
			if !slices.Contains(numbers, number) {
				numbers = append(numbers, number)
			}
			r.listed = append(r.listed, slices.Index(numbers, number))
		}
	}
	r.tokens = make([]cloakroom.RecordToken, sortBatch*len(numbers))
	longest := 0
	for _, number := range numbers {
		f := s.Access.Rules().ByNumber[number]
		if f == nil {
			return nil, cloakroom.ErrStaleSchema
		}
		r.fields, longest = append(r.fields, f), max(longest, f.MaxBytes)
	}
	locale, err := search.ParseLocale(order.Locale)
	if err != nil {
		return nil, err
	}
	size := func(n int) int {
		return record.SealedSize(min(n, record.MaxValueBytes), 0, false) + record.MaxHeaderBytes
	}
	rowBytes := size(len(order.By) * cellBytes)
	if r.buffer, err = s.Memory.Pool().More(ctx, search.CollatorBytes+4*rowBytes+size(max(longest, search.MaxQueryBytes))); err != nil {
		return nil, err
	}
	r.value = r.buffer.Bytes()[search.CollatorBytes:]
	for _, row := range []*plainRow{&r.after, &r.last, &r.a, &r.b} {
		row.memory, r.value = r.value[:rowBytes:rowBytes], r.value[rowBytes:]
	}
	for _, number := range order.By {
		r.openers = append(r.openers, s.Records.Opener(number))
	}
	r.opener, r.collator = s.Records.Opener(cloakroom.SubjectField), search.NewCollator(locale, r.buffer.Bytes())
	if order.After != nil {
		securemem.Do(func() { err = r.open(&r.after, *order.After) })
	}
	if err != nil {
		r.close()
		return nil, errOldCursor
	}
	return r, nil
}

func (r *ranking) close() {
	for _, opener := range append(r.openers, r.opener) {
		opener.Close()
	}
	r.collator.Close()
	r.buffer.Release()
	clear(r.ids[:])
}

// open decrypts a row.
func (r *ranking) open(dst *plainRow, row Row) error {
	plain, err := r.opener.Value(dst.memory[:0], &row.Token, row.Encrypted)
	if err != nil {
		return err
	}
	if len(plain) != len(r.order.By)*cellBytes {
		return record.ErrRecord
	}
	dst.token = row.Token
	dst.set = true
	for k := range r.order.By {
		cell := plain[k*cellBytes:]
		dst.values[k] = cell[2:][:min(binary.BigEndian.Uint16(cell), search.SortedBytes)]
	}
	return nil
}

// compare orders people with equal values by their tokens, so that a cursor can lie between them.
func (r *ranking) compare(a, b *plainRow) int {
	for k := range r.order.By {
		if order := r.collator.Compare(a.values[k], b.values[k], r.order.Direction); order != 0 {
			return order
		}
	}
	return r.order.Direction * bytes.Compare(a.token[:], b.token[:])
}

// early reports whether r.a sorts after r.after and before r.last, and so may belong on the page.
func (r *ranking) early() bool {
	return (!r.last.set || r.compare(&r.a, &r.last) < 0) && (!r.after.set || r.compare(&r.a, &r.after) > 0)
}

// insert adds the row that r.a holds, unless it is there already. Like all methods that see a value, it must run inside
// [securemem.Do].
func (r *ranking) insert(row Row) (err error) {
	at, there := slices.BinarySearchFunc(r.rows, &r.a, func(other Row, a *plainRow) int {
		if err == nil {
			err = r.open(&r.b, other)
		}
		if err != nil {
			return 0 // the search cannot be stopped, and its result is not used
		}
		return r.compare(&r.b, a)
	})
	if err != nil || there {
		return err
	}
	r.rows = slices.Insert(r.rows, at, row)
	if len(r.rows) < r.limit {
		return nil
	}
	r.rows = r.rows[:r.limit]
	return r.open(&r.last, r.rows[r.limit-1])
}

// merge adds the rows of other rankings.
func (r *ranking) merge(rows []Row) (err error) {
	securemem.Do(func() {
		for i := 0; i < len(rows) && err == nil; i++ {
			if err = r.open(&r.a, rows[i]); err == nil && r.early() {
				err = r.insert(rows[i])
			}
		}
	})
	return err
}

// offer reads a batch of subjects, and adds those that are among the first so far and are not hidden.
func (r *ranking) offer(shard cloakroom.ShardID, replica search.Replica, subjects []cloakroom.RecordToken) error {
	n := len(subjects)
	if err := r.s.Records.IDsOf(cloakroom.SubjectField, subjects, r.ids[:n]); err != nil {
		return err
	}
	for k, f := range r.fields {
		if err := r.s.Records.Tokens(f.Number, r.ids[:n], r.tokens[k*n:]); err != nil {
			return err
		}
	}
	r.records.Reset()
	err := replica.Read(r.tokens[:n*len(r.fields)], &r.records)
	securemem.Do(func() {
		for i := 0; i < n && err == nil; i++ {
			has := func(k int) bool { return r.live(k, k*n+i) != nil }
			var shown bool
			err = r.load(subjects, i)
			if err == nil && r.early() && (r.listed == nil || slices.ContainsFunc(r.listed, has)) {
				shown, err = r.shows(replica, subjects[i:i+1], r.ids[i])
			}
			if shown {
				err = r.add(shard)
			}
		}
	})
	return err
}

// live returns a record of the batch, which belongs to field k, or nil if it is missing or has expired.
func (r *ranking) live(k, at int) []byte {
	encrypted := r.records.At(at)
	if _, live := r.fields[k].LiveHeader(encrypted, r.records.Time); !live {
		return nil
	}
	return encrypted
}

// load decrypts the values of subject i of the batch into r.a, but does not pad them with zeros.
func (r *ranking) load(subjects []cloakroom.RecordToken, i int) (err error) {
	r.a.token = subjects[i]
	for k, opener := range r.openers {
		var value []byte
		at := k*len(subjects) + i
		if encrypted := r.live(k, at); encrypted != nil {
			if value, err = opener.Value(r.value[:0], &r.tokens[at], encrypted); errors.Is(err, cloakroom.ErrTooLarge) {
				return cloakroom.ErrStaleSchema // max_bytes has grown since
			} else if err != nil {
				return err
			}
		}
		cell := r.a.memory[k*cellBytes+2:]
		r.a.values[k] = cell[:copy(cell, search.Sortable(value))]
	}
	return nil
}

// add encrypts r.a and inserts it.
func (r *ranking) add(shard cloakroom.ShardID) error {
	for k := range r.order.By {
		cell, n := r.a.memory[k*cellBytes:][:cellBytes], len(r.a.values[k])
		binary.BigEndian.PutUint16(cell, uint16(n))
		clear(cell[2+n:])
	}
	encrypted, err := r.s.Records.Seal(nil, r.a.token, cloakroom.SubjectField, 0, 0, false, r.a.memory[:len(r.order.By)*cellBytes])
	if err != nil {
		return err
	}
	return r.insert(Row{Shard: shard, Token: r.a.token, Encrypted: encrypted})
}

// shows reports whether one subject is not restricted, and has a pseudonym in the domain of the search.
func (r *ranking) shows(replica search.Replica, subject []cloakroom.RecordToken, id cloakroom.Pseudonym) (bool, error) {
	list := r.s.Cluster.Directory().Flags.Of(r.s.Records.Slot(id), subject[0])
	if flags.Restricts(list, r.order.Purpose) {
		return false, nil
	}
	return r.s.inDomain(replica, subject, r.order.Domain, &r.links)
}
