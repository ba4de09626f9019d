package api

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"cloakroom"
	"cloakroom/internal/dates"
	"cloakroom/internal/idtext"
	"cloakroom/internal/jsonscan"
	"cloakroom/internal/problem"
)

// decoder parses request bodies. Its results point into the body, the spare buffer or the decoder's own slices,
// and are valid until the next body.
type decoder struct {
	jsonscan.Scanner
	ids    []cloakroom.Pseudonym
	names  [][]byte
	fields []FieldValue
	ttls   []FieldTTL
	seen   []uint16 // hash table with which distinct finds repeated ids

	partial partial
}

// resolve decodes {"ids":[…],"fields":[…],"form"?,"purpose"?,"partial"?,"partial_budget"?} into q,
// purpose and d.partial.
func (d *decoder) resolve(body []byte, q *Query, purpose *[]byte) error {
	// "partial" may follow the ids, so the first pass tolerates invalid ids. If "partial" is absent, a second,
	// strict pass finds the first fault.
	err := d.resolveMembers(body, q, purpose, 0)
	p := &d.partial
	if !p.asked && (len(p.invalid) > 0 || len(d.ids) > cloakroom.MaxResolveIDs) {
		err = d.resolveMembers(body, q, purpose, cloakroom.MaxResolveIDs)
	}
	if err != nil {
		return err
	}
	q.Asked = len(d.ids) + p.rejected
	if q.Asked > MaxResolveEntries {
		return tooMany(MaxResolveEntries, "entries in ids")
	}
	if p.asked {
		p.collectSpellings(d.ids)
	}
	q.IDs, q.Fields = d.distinct(), d.names
	if len(q.IDs) > cloakroom.MaxResolveIDs {
		return tooMany(cloakroom.MaxResolveIDs, "distinct ids")
	}
	return nil
}

func tooMany(limit int, what string) error {
	return cloakroom.Because(cloakroom.ErrTooLarge, "more than "+strconv.Itoa(limit)+" "+what)
}

// resolveMembers parses the body of a resolve once. If limit is not 0, more ids than that, or an invalid one, are an error.
func (d *decoder) resolveMembers(body []byte, q *Query, purpose *[]byte, limit int) error {
	d.Reset(body)
	clear(d.ids)
	d.ids, d.names = d.ids[:0], d.names[:0]
	d.partial.reset()
	var hasIDs, hasFields bool
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "ids":
			hasIDs = true
			return d.idList(limit)
		case "partial":
			d.partial.asked, err = d.boolean()
			return err
		case "partial_budget":
			q.PartialBudget, err = d.boolean()
			return err
		case "fields":
			hasFields = true
			return d.nameList()
		case "form":
			q.Form, err = d.word("a form")
			return err
		case "purpose":
			*purpose, err = d.word("a purpose")
			return err
		}
		return d.Fail("unknown member")
	})
	if err == nil {
		err = d.End()
	}
	switch {
	case err != nil:
		return err
	case !hasIDs || len(d.ids) == 0 && !d.partial.asked:
		return problem.Malformed("ids is required and names at least one id")
	case !hasFields || len(d.names) == 0:
		return problem.Malformed("fields is required and names at least one field")
	}
	return nil
}

func (d *decoder) boolean() (bool, error) {
	switch d.Next() {
	case 't':
		return true, d.Literal("true")
	case 'f':
		return false, d.Literal("false")
	}
	return false, d.Fail("want true or false")
}

// idList decodes an array of ids. A pseudonym without escapes, the usual case, is parsed in place. Other entries
// go through the scanner. If limit is not 0, further entries are an error, as is an entry that is not a pseudonym.
func (d *decoder) idList(limit int) error {
	strict := limit > 0
	return d.Array("an array of ids", func(i int) error {
		if strict && i == limit {
			return tooMany(limit, "ids")
		}
		d.Next()
		const n = cloakroom.PseudonymTextLen
		if b := d.Rest(); len(b) >= n+2 && b[0] == '"' && b[n+1] == '"' {
			var id cloakroom.Pseudonym
			if idtext.Parse(&id, (*idtext.Text)(b[1:])) {
				d.Advance(n + 2)
				if hasCapitals((*[n]byte)(b[1:])) {
					d.noteCapitals(b[1 : n+1])
				}
				d.ids = appendWiping(d.ids, id)
				return nil
			}
		}
		if !strict {
			return d.anyID(i)
		}
		text, err := d.Text("an id")
		if err != nil {
			return err
		}
		id, err := cloakroom.ParsePseudonym(text)
		if err != nil {
			return cloakroom.Because(err, "ids["+strconv.Itoa(i)+"]")
		}
		d.ids = appendWiping(d.ids, id)
		return nil
	})
}

// nameList decodes an array of distinct field names.
func (d *decoder) nameList() error {
	return d.Array("an array of field names", func(i int) error {
		if i == cloakroom.MaxFields {
			return tooMany(cloakroom.MaxFields, "fields")
		}
		name, err := d.word("a field name")
		if err != nil {
			return err
		}
		d.names, err = addName(d.names, name)
		return err
	})
}

func addName(names [][]byte, name []byte) ([][]byte, error) {
	for _, other := range names {
		if string(other) == string(name) {
			return names, problem.Malformed("fields[" + strconv.Itoa(len(names)) + "] is there twice")
		}
	}
	return append(names, name), nil
}

// word decodes a string that must be a valid name. what describes it for errors.
func (d *decoder) word(what string) ([]byte, error) {
	text, err := d.Text(what)
	if err != nil {
		return nil, err
	}
	if !isWord(text) {
		return nil, d.Fail("malformed name of " + what)
	}
	return text, nil
}

// isWord reports whether text can name a field, purpose, form or domain: up
// to MaxNameBytes of visible ASCII without quotes, backslash and comma.
func isWord(text []byte) bool {
	if len(text) == 0 || len(text) > cloakroom.MaxNameBytes {
		return false
	}
	for _, c := range text {
		if c <= ' ' || c >= 0x7f || c == '"' || c == '\'' || c == '\\' || c == ',' {
			return false
		}
	}
	return true
}

// hashSeed keeps callers from choosing ids that collide in distinct.
var hashSeed = rand.Uint64() | 1

// distinct removes repeated ids from d.ids and keeps their order. seen is an
// open-addressing table of positions, at most an eighth full: each collision is a mispredicted branch.
func (d *decoder) distinct() []cloakroom.Pseudonym {
	size, shift := 16, 60
	for size < 8*len(d.ids) {
		size, shift = 2*size, shift-1
	}
	if cap(d.seen) < size {
		d.seen = make([]uint16, size)
	}
	seen := d.seen[:size]
	clear(seen)
	kept := d.ids[:0]
next:
	for _, id := range d.ids {
		at := hash(&id) >> shift
		for ; seen[at] != 0; at = (at + 1) & uint64(size-1) {
			if kept[seen[at]-1] == id {
				continue next
			}
		}
		kept = append(kept, id)
		seen[at] = uint16(len(kept))
	}
	return kept
}

func hash(id *cloakroom.Pseudonym) uint64 {
	a, b := binary.NativeEndian.Uint64(id[:8]), binary.NativeEndian.Uint64(id[8:])
	h := (a ^ hashSeed) * 0x9e3779b97f4a7c15
	return (h ^ h>>32 ^ b) * hashSeed
}

// deposit decodes {"domain"?,"fields":{…},"ttl"?,"provisional"?,"take_over"?}.
func (d *decoder) deposit(body []byte, out *Deposit) error {
	d.Reset(body)
	d.fields, d.ttls = d.fields[:0], d.ttls[:0]
	*out = Deposit{}
	if err := d.subject(out, nil, false); err != nil {
		return err
	}
	return d.End()
}

// subjectMembers lists the members that [decoder.subject] takes.
func subjectMembers(bySource, batch bool) string {
	switch {
	case bySource:
		return "issuer, subject, fields, domain or ttl"
	case batch:
		return "id, fields, domain, ttl, provisional or take_over"
	}
	return "fields, domain, ttl, provisional or take_over"
}

// subject decodes one subject. In a batch it may have an id. If source is not nil, subject also decodes the
// members issuer and subject into it.
func (d *decoder) subject(out *Deposit, source *Source, batch bool) error {
	start := len(d.fields)
	var hasFields bool
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "fields":
			hasFields = true
			return d.fieldMap()
		case "domain":
			out.Domain, err = d.word("a domain")
			return err
		case "ttl":
			return d.ttl(out)
		case "provisional":
			if source == nil { // a write by source cannot be provisional: its retry finds the same person, so none is orphaned
				out.Provisional, err = d.provisional()
				return err
			}
		case "take_over":
			if source == nil {
				takes, err := d.boolean()
				out.NoTakeover = !takes
				return err
			}
		case "issuer":
			if source != nil {
				source.Issuer, err = d.someText("issuer", cloakroom.MaxIssuerBytes)
				return err
			}
		case "subject":
			if source != nil {
				source.Subject, err = d.someText("subject", cloakroom.MaxSourceBytes)
				return err
			}
		case "id":
			if batch {
				out.HasID = true
				out.ID, err = d.id()
				return err
			}
		}
		return d.Fail("unknown member (want " + subjectMembers(source != nil, batch) + ")")
	})
	if err != nil {
		return err
	}
	if !hasFields {
		return d.Fail("no member fields in the subject")
	}
	out.Fields = d.fields[start:len(d.fields):len(d.fields)]
	dropNulls(out)
	return fits(out.Fields)
}

// dropNulls moves the fields that are null to out.Nulls, and leaves out their times to live. Outside a
// patch, null means "no value".
func dropNulls(out *Deposit) {
	kept := 0
	for i, f := range out.Fields {
		if f.Kind != Null {
			out.Fields[i] = out.Fields[kept]
			out.Fields[kept] = f
			kept++
		}
	}
	if kept == len(out.Fields) {
		return
	}
	out.Nulls = out.Fields[kept:]
	out.Fields = out.Fields[:kept:kept]
	out.TTLs = slices.DeleteFunc(out.TTLs, func(t FieldTTL) bool {
		return slices.ContainsFunc(out.Nulls, func(f FieldValue) bool { return string(f.Name) == string(t.Name) })
	})
}

// fits returns an error if the values of a subject are too large in total.
func fits(fields []FieldValue) error {
	total := 0
	for _, f := range fields {
		total += len(f.Value)
	}
	if total > cloakroom.MaxSubjectBytes {
		return cloakroom.Because(cloakroom.ErrTooLarge, "a subject holds at most "+strconv.Itoa(cloakroom.MaxSubjectBytes)+" bytes")
	}
	return nil
}

func (d *decoder) id() (cloakroom.Pseudonym, error) {
	text, err := d.Text("an id")
	if err != nil {
		return cloakroom.Pseudonym{}, err
	}
	id, err := cloakroom.ParsePseudonym(text)
	if err != nil {
		return id, cloakroom.Because(err, "id")
	}
	return id, nil
}

// fieldMap decodes {"name": value, …} into d.fields.
func (d *decoder) fieldMap() error {
	start := len(d.fields)
	return d.Object("an object of fields", func(name []byte) (err error) {
		if !isWord(name) {
			return d.Fail("malformed field name")
		}
		if len(d.fields)-start == cloakroom.MaxFields {
			return tooMany(cloakroom.MaxFields, "fields")
		}
		f := FieldValue{Name: name, Kind: JSON}
		switch d.Next() {
		case '"':
			f.Kind = String
			from := d.Rest()
			f.Value, err = d.Text("a value")
			f.Raw = d.Since(from)
		case 'n':
			f.Kind = Null
			err = d.Literal("null")
		default:
			from := d.Rest()
			err = d.Value()
			f.Value = d.Since(from)
		}
		d.fields = append(d.fields, f)
		return err
	})
}

// patch decodes {"fields":{…},"ttl"?}. A field that is null is erased, one that
// is named is replaced whole, the others stay.
func (d *decoder) patch(body []byte, out *Deposit) error {
	d.Reset(body)
	d.fields, d.ttls = d.fields[:0], d.ttls[:0]
	*out = Deposit{}
	var hasFields bool
	err := d.Object("an object", func(name []byte) (err error) {
		switch string(name) {
		case "fields":
			hasFields = true
			return d.fieldMap()
		case "ttl":
			return d.ttl(out)
		case "from":
			out.From, err = d.id()
			return err
		}
		return d.Fail("unknown member (want fields, ttl or from)")
	})
	if err == nil {
		err = d.End()
	}
	if err == nil && !hasFields {
		err = problem.Malformed("fields is required")
	}
	if err == nil {
		out.Fields = d.fields
		err = fits(out.Fields)
	}
	return err
}

// batch decodes {"subjects":[…],"if_absent"?,"keep_omitted"?}.
func (d *decoder) batch(body []byte) (Batch, error) {
	d.Reset(body)
	d.fields, d.ttls = d.fields[:0], d.ttls[:0]
	var out Batch
	err := d.Object("an object", func(name []byte) (err error) {
		if string(name) == "if_absent" {
			out.IfAbsent, err = d.boolean()
			return err
		}
		if string(name) == "keep_omitted" {
			out.KeepOmitted, err = d.boolean()
			return err
		}
		if string(name) != "subjects" {
			return d.Fail("unknown member")
		}
		return d.Array("an array of subjects", func(i int) error {
			if i == cloakroom.MaxBatchSubjects {
				return tooMany(cloakroom.MaxBatchSubjects, "subjects")
			}
			var item Deposit
			from := d.Rest()
			if err := d.subject(&item, nil, true); err != nil {
				return inItem(i, err)
			}
			if i == 0 {
				// Size the lists from the first item, because every array that a list outgrows inside
				// securemem.Do has to be tracked and wiped.
				n := min(len(from)/len(d.Since(from))*9/8, cloakroom.MaxBatchSubjects)
				out.Items, d.fields = make([]Deposit, 0, n), slices.Grow(d.fields, (n-1)*len(item.Fields))
			}
			out.Items = appendWiping(out.Items, item)
			return nil
		})
	})
	if err == nil {
		err = d.End()
	}
	if err == nil && len(out.Items) == 0 {
		err = problem.Malformed("subjects is required and holds at least one")
	}
	return out, err
}

// inItem puts the item's position in front of a refusal's detail.
func inItem(i int, err error) error {
	why, ok := errors.AsType[*cloakroom.Refusal](err) // errors.As would allocate, which takes 3 µs inside securemem.Do
	if !ok {
		return err
	}
	return cloakroom.Because(why.Err, "subjects["+strconv.Itoa(i)+"]: "+why.Text)
}

// checkObject checks that body is one JSON object.
func (d *decoder) checkObject(body []byte) error {
	d.Reset(body)
	if d.Next() != '{' {
		return d.Fail("want an object")
	}
	if err := d.Value(); err != nil {
		return err
	}
	return d.End()
}

// ttl decodes the times to live of a subject: one for all its fields, as in
// "8760h", or one for each that is named, as in {"email":"24h"}.
func (d *decoder) ttl(out *Deposit) (err error) {
	if d.Next() != '{' {
		out.HasTTL = true
		out.TTL, err = d.duration()
		return err
	}
	start := len(d.ttls)
	err = d.Object("a duration or an object of durations", func(name []byte) error {
		if !isWord(name) {
			return d.Fail("malformed field name")
		}
		if len(d.ttls)-start == cloakroom.MaxFields {
			return tooMany(cloakroom.MaxFields, "fields")
		}
		ttl, err := d.duration()
		d.ttls = append(d.ttls, FieldTTL{Name: name, TTL: ttl})
		return err
	})
	out.TTLs = d.ttls[start:len(d.ttls):len(d.ttls)]
	return err
}

const wantDuration = "a duration as a string, such as " + dates.DurationExamples

// MaxTTL is the longest time to live, a century: longer ones do not fit a
// record's expiry.
const MaxTTL = 100 * 365 * 24 * time.Hour

// duration decodes a time to live: whole years, weeks, days, hours, minutes and seconds, each at most once and
// in this order, as in "30d" or "1h30m". It does not use package dates, which needs a string. It accepts
// "0s" and "-1h", and caps a long duration just above [MaxTTL]. The service reports those with the other faults.
func (d *decoder) duration() (time.Duration, error) {
	text, err := d.Text(wantDuration)
	if err != nil {
		return 0, err
	}
	past := len(text) > 0 && text[0] == '-'
	if past {
		text = text[1:]
	}
	if len(text) == 0 {
		return 0, d.Fail("want " + wantDuration)
	}
	var total time.Duration
	units := "ywdhms"
	for len(text) > 0 {
		n, used := 0, 0
		for used < len(text) && used < 10 && text[used] >= '0' && text[used] <= '9' {
			n = n*10 + int(text[used]-'0')
			used++
		}
		if used == 0 || used == len(text) {
			return 0, d.Fail("want " + wantDuration)
		}
		var scale time.Duration
		for scale == 0 && units != "" {
			if units[0] == text[used] {
				scale = unitOf(units[0])
			}
			units = units[1:]
		}
		if scale == 0 {
			return 0, d.Fail("want " + wantDuration)
		}
		total = min(total+min(time.Duration(n), MaxTTL/scale+1)*scale, MaxTTL+time.Second)
		text = text[used+1:]
	}
	if past {
		total = -total
	}
	return total, nil
}

func unitOf(c byte) time.Duration {
	switch c {
	case 'y':
		return dates.Year
	case 'w':
		return dates.Week
	case 'd':
		return dates.Day
	case 'h':
		return time.Hour
	case 'm':
		return time.Minute
	}
	return time.Second
}
