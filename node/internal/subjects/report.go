package subjects

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// report is the part of a person's report that holds no value. Values go from their
// records straight into the guarded reply.
type report struct {
	Made     time.Time              `json:"made"`
	State    string                 `json:"state"` // "stored", "expired", "erasure-scheduled" or "erased"
	Erased   time.Time              `json:"erased,omitzero"`
	Form     string                 `json:"form"`
	About    map[string]fieldReport `json:"about"`
	Withheld []string               `json:"withheld"`
	Flags    flagsDocument          `json:"flags"`
	SeenBy   []seenBy               `json:"seen_by"`
	Gaps     []string               `json:"gaps"`
}

type fieldReport struct {
	Purposes []string  `json:"purposes"`
	Since    time.Time `json:"since,omitzero"`
	Expires  time.Time `json:"expires,omitzero"`
	Expired  bool      `json:"expired,omitempty"` // the value has expired, and is kept only because of a hold
	Retired  bool      `json:"retired,omitempty"`
}

// Report writes all data that the cluster holds about a person to reply. The caller needs the actions rights
// and read. It sees the fields that a read would show, and retired ones. Restrictions do not hide them here.
func (r Rights) Report(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, reply *api.SubjectReply) error {
	_, entry, err := r.authorize(req, "report", id)
	clear(entry.Subjects)
	if err != nil {
		return err
	}
	rd := r.s.reads.get()
	defer r.s.reads.put(rd)
	rd.scope.report = true
	if err := r.s.authorizeRead(ctx, rd, req, &api.Query{}, actions.Read); err != nil {
		return err
	}
	r.addRetired(rd, string(req.Purpose))
	rd.entry.Action, rd.entry.Asked = "report", 1
	if err := r.s.gate.Charge(ctx, &rd.entry, id); err != nil {
		return r.s.access.Refuse(rd.entry, err)
	}
	if _, err := r.s.flags.Find(ctx, rd.caller, id); err != nil { // skip the audit search for an unknown id
		return r.s.access.Refuse(rd.entry, err)
	}
	// The audit search can take seconds, so read the values and check the caller again afterwards.
	readers, gaps := r.seenBy(ctx, rd.caller, id)
	p, err := r.fetchPerson(ctx, rd, req, id)
	rules := r.s.access.Rules()
	if ended := r.s.access.Recheck(rd.caller); ended != nil {
		err = ended
	} else if err == nil {
		err = r.s.access.CheckView(rules, 0)
	}
	if err != nil {
		return r.s.access.Refuse(rd.entry, err)
	}
	doc := r.buildReport(rd, &p)
	doc.SeenBy, doc.Gaps = readers, gaps
	if rd.caller.SeesOnlyDays(p.Domain) {
		doc.keepOnlyDays()
	}
	rest := mustJSON(doc)
	rd.entry.Found = 1
	if err := r.s.gate.Record(ctx, &rd.entry, []cloakroom.Pseudonym{id}, rd.ids); err != nil {
		return err
	}
	version := r.s.store.VersionIn(p.Domain, p.Record.Version)
	securemem.Do(func() {
		reply.Begin(id, version)
		err = rd.decryptFields(0, reply)
		reply.EndWith(rest)
	})
	return err
}

// addRetired adds to a read the retired fields that its grant and purpose cover.
func (r Rights) addRetired(request *read, purpose string) {
	for _, f := range request.caller.Rules.Retired {
		if request.caller.Grant.Fields.Has(f.Number) && (purpose == "" || slices.Contains(f.Purposes, purpose)) {
			request.fields, request.names = append(request.fields, f), append(request.names, f.Name)
			request.openers = append(request.openers, r.s.records.Opener(f.Number))
		}
	}
	request.entry.Fields = request.names
}

// fetchPerson is [Service.fetchPeople] for a report.
func (r Rights) fetchPerson(ctx context.Context, rd *read, req *api.Request, id cloakroom.Pseudonym) (flags.Person, error) {
	rd.beginFetch(req)
	for {
		p, err := r.fetchReport(ctx, rd, id)
		err = r.s.finishFetch(ctx, rd, req, err)
		if errors.Is(err, errWaited) {
			if err := r.reauthorizeReport(rd, req); err != nil {
				return p, err
			}
		} else if !errors.Is(err, errCut) {
			return p, err
		}
	}
}

// reauthorizeReport authorizes a report again after a wait.
func (r Rights) reauthorizeReport(rd *read, req *api.Request) error {
	if _, err := rd.caller.Authorize(&rd.entry, &policy.Request{Action: actions.Rights}, r.s.now().Unix()); err != nil {
		return err
	}
	if err := r.s.decideRead(rd, req); err != nil {
		return err
	}
	r.addRetired(rd, string(req.Purpose))
	return nil
}

// fetchReport reads the granted fields and the subject record at one moment.
func (r Rights) fetchReport(ctx context.Context, request *read, id cloakroom.Pseudonym) (flags.Person, error) {
	p, err := r.s.flags.Find(ctx, request.caller, id)
	if err != nil {
		return p, err
	}
	request.single[0], request.ids, request.columns = p.ID, request.single[:], len(request.fields)+1
	if err := r.s.computeTokens(request); err != nil {
		return p, err
	}
	request.records.Reset()
	request.states = append(request.states[:0], present)
	view, domain := request.caller.Rules.View, p.Record.Domain
	if err := r.s.cluster.Read(ctx, view.ShardOf(p.Slot), cloakroom.Linearizable, cloakroom.Index{}, request.tokens, &request.records); err != nil {
		return p, err
	}
	if request.records.Cut {
		return p, errCut
	}
	if request.records.Schema > view.Schema.Epoch {
		return p, cloakroom.ErrStaleSchema
	}
	p.Record, err = command.DecodeSubject(request.record(0, len(request.fields)))
	if errors.Is(err, cloakroom.ErrMalformed) || p.Record.Domain != domain { // wiped meanwhile, and the id may have been reused
		return p, r.s.store.NotFoundError(id)
	}
	return p, err
}

// buildReport describes the fetched records. Without a hold, it drops the values that have expired or await erasure.
func (r Rights) buildReport(request *read, p *flags.Person) report {
	doc := report{Made: dates.FromUnix(uint32(r.s.now().Unix())), State: "stored", Form: request.form.String(),
		About: map[string]fieldReport{}, Withheld: []string{}, Flags: r.describe(p)}
	switch {
	case p.Record.Erased:
		doc.State, doc.Erased = "erased", dates.FromUnix(p.Record.Expiry)
		return doc
	case !doc.Flags.EraseAt.IsZero():
		doc.State = "erasure-scheduled"
	case dates.Passed(p.Record.Expiry, request.records.Time):
		doc.State = "expired"
	}
	for _, number := range request.caller.Rules.Declared {
		if f := request.caller.Rules.ByNumber[number]; !slices.Contains(request.fields, f) {
			doc.Withheld = append(doc.Withheld, f.Name)
		}
	}
	for c, f := range request.fields {
		header, err := record.ParseHeader(request.record(0, c))
		if err != nil {
			continue // there is no record, or decryption will report the error
		}
		end := f.ExpiryOf(&header)
		about := fieldReport{Purposes: append([]string{}, f.Purposes...), Since: dates.FromUnix(header.Collected).Truncate(dates.Day),
			Expires: dates.FromUnix(end), Expired: dates.Passed(end, request.records.Time), Retired: f.Retired}
		if (about.Expired || !doc.Flags.EraseAt.IsZero()) && !doc.Flags.Hold || header.Domain != p.Record.Domain {
			request.records.Spans[c] = command.Span{}
			continue
		}
		doc.About[f.Name] = about
	}
	return doc
}

func (d *flagsDocument) keepOnlyDays() {
	d.HoldSince, d.EraseAt = d.HoldSince.Truncate(dates.Day), d.EraseAt.Truncate(dates.Day)
	for _, list := range []map[string]time.Time{d.Restrictions, d.Objections} {
		for purpose, since := range list {
			list[purpose] = since.Truncate(dates.Day)
		}
	}
}

func (d *report) keepOnlyDays() {
	d.Flags.keepOnlyDays()
	d.Erased = d.Erased.Truncate(dates.Day)
	for name, about := range d.About {
		about.Expires = about.Expires.Truncate(dates.Day)
		d.About[name] = about
	}
	for i := range d.SeenBy {
		row := &d.SeenBy[i]
		row.First, row.Last = row.First.Truncate(dates.Day), row.Last.Truncate(dates.Day)
	}
}
