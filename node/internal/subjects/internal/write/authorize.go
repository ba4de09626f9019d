package write

import (
	"slices"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/securemem"
)

const addsOnlyText = "one person made this principal, so it can only add new people: " +
	"two access officers can lift that with 'cloakroom principals confirm'"

var (
	errAddsOnly      = cloakroom.Because(cloakroom.ErrDenied, addsOnlyText)
	errAddsOnlyTaken = cloakroom.Because(cloakroom.ErrConflict, "the id is taken, and "+addsOnlyText)
)

// authorize checks every item against the caller's grant. It looks only at the request.
func (w *write) authorize() (err error) {
	if err := w.Access.CheckView(w.rules, 0); err != nil {
		return err
	}
	if w.caller.AddsOnly && w.req.HasIfMatch {
		return errAddsOnly
	}
	w.makeDrafts()
	securemem.Do(func() { err = w.authorizeItems() }) // a caller may send a value in place of a name
	if !w.audited {
		w.entry.Fields = w.rules.Names(w.named) // also for a refusal
	}
	return err
}

// authorizeItems authorizes each item, and sets the domain and the fields of its draft.
func (w *write) authorizeItems() error {
	purpose, _ := w.rules.Purpose(w.req.Purpose)
	now := w.Now().Unix()
	granted := w.caller.Grant.Fields.And(policy.NewFields(w.rules.Live...))
	replaced := w.replacedFields(granted, purpose)
	for i := range w.items {
		domain, known := w.rules.Domain(w.items[i].Domain)
		if !known {
			return access.ErrNoDomain
		}
		request := policy.Request{
			Action:  w.Action,
			Fields:  w.lookUpFields(i),
			Domain:  domain,
			Purpose: purpose,
			Issuer:  w.issuer(),
		}
		caller := w.caller
		if w.Action == actions.Update && onlyNulls(w.items[i].Fields) {
			caller = caller.ForRemoval()
		}
		if w.Receipt {
			caller = caller.ForRights()
		}
		if _, err := caller.Authorize(&w.entry, &request, now); err != nil {
			return err
		}
		w.drafts[i].dropped = replaced.Or(w.nullFields(i).And(granted)).Without(request.Fields)
		w.drafts[i].domain = domain
		w.drafts[i].command.Domain = domain
	}
	return nil
}

// replacedFields returns those of the granted fields that a put removes if it omits them. They are the fields that the
// purpose covers, as in a read, so a caller who sends a person back loses no value that it has not seen.
func (w *write) replacedFields(granted policy.Fields, purpose policy.Purpose) policy.Fields {
	switch {
	case w.KeepOmitted:
		return policy.Fields{}
	case w.caller.Browser != nil: // a sign-up form has an input for each of its fields, and omits the empty ones
		return granted
	}
	return purpose.Covered(granted)
}

// nullFields returns the live fields for which item i of a put has null.
func (w *write) nullFields(i int) (fields policy.Fields) {
	for _, v := range w.items[i].Nulls {
		if f := w.rules.Field(v.Name); f != nil {
			fields.Add(f.Number)
		}
	}
	return fields
}

// onlyNulls reports whether every value is null.
func onlyNulls(values []api.FieldValue) bool {
	return !slices.ContainsFunc(values, func(v api.FieldValue) bool { return v.Kind != api.Null })
}

// lookUpFields finds the field of each value of item i, and returns them as a set. An unknown name gets no
// field, which the next stage reports.
func (w *write) lookUpFields(i int) (named policy.Fields) {
	for j := range w.items[i].Fields {
		v := &w.items[i].Fields[j]
		f := w.rules.Field(v.Name)
		if f == nil && v.Kind == api.Null && w.Action == actions.Update {
			f = w.rules.RetiredField(v.Name)
		}
		w.drafts[i].values[j].field = f
		if f != nil {
			named.Add(f.Number)
			w.named.Add(f.Number)
		}
	}
	return named
}

// issuer returns the issuer of an upsert's source, and nil for any other write.
func (w *write) issuer() []byte {
	if w.Source == nil {
		return nil
	}
	return w.Source.Issuer
}
