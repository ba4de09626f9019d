package subjects

import (
	"cmp"
	"context"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/record"
)

// authorizeRead decides which fields a read may return, without looking at stored data. It audits a refusal.
func (s *Service) authorizeRead(ctx context.Context, r *read, req *api.Request, q *api.Query,
	action actions.Action) error {
	r.caller = req.Caller
	r.query = q
	r.action = action
	r.entry = req.NewEntry(cmp.Or(r.scope.name, string(action)))
	err := s.decideRead(r, req)
	if s.access.SchemaOutdated(ctx, r.caller.Rules, err) {
		err = s.reauthorizeRead(ctx, r, req)
	}
	if err != nil {
		return s.access.Refuse(r.entry, err)
	}
	return nil
}

// reauthorizeRead authorizes a read again after it has met a newer schema.
func (s *Service) reauthorizeRead(ctx context.Context, r *read, req *api.Request) (err error) {
	r.caller, err = s.access.RefreshCaller(ctx, r.caller)
	if err != nil {
		return err
	}
	return s.decideRead(r, req)
}

// decideRead authorizes a read under the rules of its caller.
func (s *Service) decideRead(r *read, req *api.Request) error {
	if r.scope.report {
		r.caller = r.caller.ForRights()
	}
	c := r.caller
	// Clear what an earlier attempt has set.
	r.entry.Purpose = ""
	r.entry.Fields = nil
	r.entry.Form = ""
	want, err := r.request()
	if err != nil {
		return err
	}
	want.Purpose, r.entry.Purpose = c.Rules.Purpose(req.Purpose)
	decision, err := c.Authorize(&r.entry, &want, s.now().Unix())
	if err == nil && r.scope.hidden && !c.Grant.Actions.Has(actions.Rights) {
		err = errHiddenNeedsRights
	}
	if err == nil && decision.Form < policy.Masked {
		err = cloakroom.ErrDenied // only the masked and plain forms are implemented
	}
	if err != nil {
		r.entry.Fields = c.Rules.Names(want.Fields) // audit the fields that were requested
		return err
	}
	r.form = decision.Form
	r.narrowed = decision.Fields != want.Fields || decision.Form == policy.Masked
	r.withheld = 0
	if decision.Fields != want.Fields {
		for i, name := range r.query.Fields {
			if !decision.Fields.Has(c.Rules.Field(name).Number) {
				r.withheld |= 1 << i
			}
		}
	}
	r.selectFields(s.records, decision.Fields)
	r.entry.Fields = r.names
	r.entry.Form = r.form.String()
	r.waits, err = s.opaque.DecryptIndex(r.waits[:0], req.Index)
	return err
}

// request builds the policy request of a read. It translates names into numbers by the caller's rules.
func (r *read) request() (policy.Request, error) {
	rules := r.caller.Rules
	want := policy.Request{Action: r.action}
	if r.scope.field != nil {
		f := rules.Field(r.scope.field)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, r.scope.field)}
		}
		want.Fields = policy.NewFields(f.Number)
		want.Required = policy.NewFields(f.Number)
	} else if len(r.query.Fields) == 0 {
		unnamed := rules.SignIn.Without(r.caller.Grant.Fields) // "all fields" leaves it out, so it is not withheld
		want.Fields = policy.NewFields(rules.Live...).Without(unnamed)
	}
	for _, name := range r.scope.also {
		f := rules.Field(name)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, name)}
		}
		want.Fields.Add(f.Number)
		want.Required.Add(f.Number)
	}
	for _, name := range r.query.Fields {
		f := rules.Field(name)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, name)}
		}
		want.Fields.Add(f.Number)
	}
	var known bool
	if want.Form, known = policy.ParseForm(r.query.Form); !known {
		return want, cloakroom.Because(cloakroom.ErrMalformed, "form is plain or masked")
	}
	if actions.Has(r.action, actions.NamesDomain) {
		if r.domain, known = rules.Domain(r.scope.domain); !known {
			return want, access.ErrNoDomain
		}
		if r.scope.anyDomain() {
			r.domain, _ = r.caller.Grant.Domains.First()
		}
		want.Domain = r.domain
	}
	return want, nil
}

// selectFields makes r read the live fields among granted, and prepares their decryption.
func (r *read) selectFields(records *record.Codec, granted policy.Fields) {
	rules := r.caller.Rules
	r.fields = r.fields[:0]
	r.names = r.names[:0]
	r.closeOpeners()
	for _, number := range rules.Live {
		if granted.Has(number) {
			f := rules.ByNumber[number]
			r.fields = append(r.fields, f)
			r.names = append(r.names, f.Name)
			r.openers = append(r.openers, records.Opener(number))
		}
	}
}

// checkFields refuses a read of that many people if it has too many slow values, or sorts by a field that has no
// order.
func (r *read) checkFields(people int) error {
	if r.scope.field == nil {
		return checkSlowCount(r.fields, people)
	}
	return checkSortable(r.fields[0])
}

// checkSortable refuses a field that has no order.
func checkSortable(f *access.Field) error {
	var reason string
	switch {
	case f.Type == fieldtype.JSON:
		reason = "has the type json, which has no order"
	case f.Slow || f.Type == fieldtype.Sealed:
		reason = "is slow or sealed, so a node cannot filter or sort by it"
	default:
		return nil
	}
	return cloakroom.Faults{{Item: -1, Field: f.Name, Reason: reason}}
}
