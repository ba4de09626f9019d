package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/fieldtype"
)

// inputTypes has the type of the HTML input for each type of field that people can edit.
var inputTypes = map[fieldtype.Type]string{fieldtype.Text: "text", fieldtype.Email: "email", fieldtype.Phone: "tel", fieldtype.Date: "date"}

// IsEditable reports whether a field is fit for editing. A unique field would tell people which values others have.
func IsEditable(f client.SchemaField) bool {
	return inputTypes[fieldtype.Type(f.Type)] != "" && !f.Unique && !f.Retired
}

// Edits reports whether a rule lets people edit a field.
func (c *Config) Edits(field string) bool { return slices.Contains(c.editedFields(), field) }

func (c *Config) editedFields() (fields []string) {
	for _, r := range c.Readers {
		fields = union(fields, r.Edit...)
	}
	return fields
}

func (c *Config) checkEdit(key string, r *Reader) {
	for _, field := range r.Edit {
		c.require(r.isSelf() && slices.Contains(r.Fields, field), key, "want fields of this rule, which must have `who: self`")
		c.require(!slices.ContainsFunc(c.Providers, func(p *Provider) bool { return p.Fields[field] != "" }), key, "a provider supplies %s, so each sign-in would overwrite it", field)
		c.require(c.Mail == nil || field != c.Mail.AddressField, key, "the relay writes to %s, and nobody would verify a new address", field)
	}
}

// inputs returns the type of input for each field that people may edit. The schema may have changed since `gateway init`.
func (s *Server) inputs(ctx context.Context) (map[string]string, error) {
	inputs := map[string]string{}
	if len(s.cfg.editedFields()) == 0 {
		return inputs, nil
	}
	schema, err := s.clients[s.cfg.SchemaPrincipal().id].Schema(ctx)
	for _, f := range schema.Fields {
		if IsEditable(f) && s.cfg.Edits(f.Name) {
			inputs[f.Name] = inputTypes[fieldtype.Type(f.Type)]
			if f.Lines {
				inputs[f.Name] = "lines"
			}
		}
	}
	return inputs, err
}

// edit stores the values that a person has changed in the form of /me.
func (s *Server) edit(w http.ResponseWriter, r *http.Request) {
	app := s.cfg.application(r.PostFormValue("application"))
	if app == nil || !s.isOwnForm(r) {
		s.message(w, http.StatusForbidden, "Nothing was saved, because the request is too large or not from the gateway's own form.")
		return
	}
	session := s.readSession(r, app)
	p, err := s.ownPage(r, app, session)
	if errors.Is(err, errNoSession) || err == nil && p.Marker != r.PostFormValue("person") { // another tab may have changed the person
		s.message(w, http.StatusForbidden, "Nothing was saved. Sign in again.")
		return
	}
	for _, name := range s.cfg.editedFields() {
		if r.PostFormValue("new."+name) != r.PostFormValue("old."+name) && !slices.ContainsFunc(p.Inputs, func(f pageField) bool { return f.Name == name }) {
			err = cloakroom.ErrDenied // the field has lost its input since the form was shown
		}
	}
	if changed := applyForm(r, p.Inputs); err == nil && len(changed) > 0 {
		_, err = s.cluster(roleEdit, app).Patch(client.WithActor(r.Context(), session.Person.String()), session.Person, "", changed)
		if err != nil && !isBadValue(err) && !errors.Is(err, cloakroom.ErrHeld) { // a legal hold must look like any other failure
			s.clusterFailed("edit", err)
		}
	}
	switch {
	case isBadValue(err):
		p.Notice = "Nothing was saved, because a value is invalid or too long."
		if refusal, ok := errors.AsType[*client.Problem](err); ok {
			for _, fault := range refusal.Faults {
				p.Notice += " The " + pageField{Name: fault.Field}.Label() + " " + fault.Reason + "."
			}
		}
		s.render(w, http.StatusUnprocessableEntity, p)
	case err != nil:
		s.message(w, http.StatusServiceUnavailable, "The change could not be confirmed. Reload this page to try again, or contact the people who run this site.")
	default:
		http.Redirect(w, r, "/me?saved=1&application="+app.ID, http.StatusSeeOther)
	}
}

// applyForm copies the form into inputs, and returns the values that differ from those which the form first showed.
// Writing the others would renew their retention, and undo a change that was made elsewhere.
func applyForm(r *http.Request, inputs []pageField) client.Fields {
	value := func(key string) string {
		return strings.TrimSpace(strings.ReplaceAll(r.PostFormValue(key), "\r\n", "\n"))
	}
	changed := client.Fields{}
	for i := range inputs {
		f := &inputs[i]
		if !r.PostForm.Has("new." + f.Name) {
			continue
		}
		f.Old, f.Value = value("old."+f.Name), value("new."+f.Name)
		if f.Type == "tel" { // a field without a region takes no separators
			f.Value = strings.Join(strings.Fields(strings.ReplaceAll(f.Value, "-", " ")), "")
		}
		if f.Value == "" && f.Old != "" {
			changed[f.Name] = client.Null()
		} else if f.Value != f.Old {
			changed[f.Name] = client.Text(f.Value)
		}
	}
	return changed
}
