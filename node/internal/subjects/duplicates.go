package subjects

import (
	"bytes"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// CountDuplicates runs the background counts whose results [Service.DuplicateStatus] returns, until ctx ends.
func (s *Service) CountDuplicates(ctx context.Context) { s.duplicates.Run(ctx) }

// DuplicateStatus counts the duplicates in the unique fields of a cluster that was restored or recovered.
func (s *Service) DuplicateStatus(ctx context.Context) []sysapi.Duplicates {
	return s.duplicates.Status(ctx)
}

// Progress returns how far a running check for duplicates has come, or nil.
func (s *Service) Progress() *sysapi.Progress { return s.schema.Progress() }

// maxListed is the number of people after which a list of duplicates ends.
const maxListed = 1000

var (
	errSeesTooFew = cloakroom.Because(cloakroom.ErrDenied, "listing duplicates takes a grant for all domains and all unique fields")
	errNeedsPlain = cloakroom.Because(cloakroom.ErrDenied, "listing canonical duplicates takes a grant with the form plain, as a search does")
)

// Duplicates lists the people who share the value of a unique field, by their first pseudonyms. The list includes restricted
// people and those of every domain, so the caller's grant needs the action "rights" and all domains.
func (r Rights) Duplicates(ctx context.Context, req *api.Request, canonical bool) ([]byte, error) {
	c := req.Caller
	entry := req.NewEntry(string(actions.Rights))
	if err := r.s.access.AuthorizeAction(&entry, c, actions.Rights); err != nil {
		return nil, err
	}
	entry.Action = "duplicates"
	if !c.CoversAllDomains() || slices.ContainsFunc(c.Rules.Unique, func(f *access.Field) bool { return !c.Grant.Fields.Has(f.Number) }) {
		return nil, r.s.access.Refuse(entry, errSeesTooFew)
	}
	if canonical && c.Grant.Form != policy.Plain { // a writer can store a guess in another spelling
		return nil, r.s.access.Refuse(entry, errNeedsPlain)
	}
	ctx = context.WithoutCancel(ctx) // a count may outlast the request's time, so each step has its own limit
	list := sysapi.DuplicateList{Duplicates: []sysapi.Duplicate{}}
	defer func() { clear(entry.Subjects) }()
	for _, f := range c.Rules.Unique {
		compared := *f
		if canonical {
			compared.Compare = directory.Canonical // phone numbers are the same in both forms
		}
		groups, err := r.sharers(ctx, &entry, &compared)
		if err != nil {
			return nil, r.s.access.Refuse(entry, err)
		}
		if len(groups) > 0 {
			entry.Fields = append(entry.Fields, f.Name)
		}
		for _, ids := range groups {
			if len(entry.Subjects) >= maxListed {
				list.More = true
				break
			}
			d := sysapi.Duplicate{Field: f.Name}
			for _, id := range ids {
				d.IDs = append(d.IDs, id.String())
			}
			list.Duplicates, entry.Subjects = append(list.Duplicates, d), append(entry.Subjects, ids...)
		}
	}
	if err := r.s.access.Recheck(c); err != nil { // the count can take long
		return nil, r.s.access.Refuse(entry, err)
	}
	entry.Found = len(entry.Subjects)
	step, cancel := context.WithTimeout(ctx, api.DefaultRequestTime)
	defer cancel()
	return mustJSON(list), r.s.gate.Record(step, &entry, nil, nil)
}

// sharers returns, for each value of f that several people have, their pseudonyms. The order says nothing about the values.
// It raises the alarm for the canaries among them.
func (r Rights) sharers(ctx context.Context, entry *gate.Entry, f *access.Field) ([][]cloakroom.Pseudonym, error) {
	tokens, err := r.s.schema.Sharers(ctx, f)
	if err != nil {
		return nil, err
	}
	compare := func(a, b cloakroom.Pseudonym) int { return bytes.Compare(a[:], b[:]) }
	groups := make([][]cloakroom.Pseudonym, len(tokens))
	for i := range groups {
		for _, token := range tokens[i] {
			id, err := r.s.records.IDOf(cloakroom.SubjectField, token)
			if err != nil {
				return nil, err
			}
			r.s.gate.Trail.ReportCanary(&entry.Entry, token)
			groups[i] = append(groups[i], id)
		}
		slices.SortFunc(groups[i], compare)
	}
	slices.SortFunc(groups, func(a, b []cloakroom.Pseudonym) int { return compare(a[0], b[0]) })
	return groups, nil
}
