package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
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
		s.message(w, http.StatusForbidden, "Nothing was saved, because the request is too large or not from this site's own form.")
		return
	}
	session := s.readSession(r, app)
	if session != nil && session.Person.Marker() != r.PostFormValue("person") {
		s.message(w, http.StatusForbidden, "Nothing was saved, because somebody else has signed in since that page was opened.")
		return
	}
	p, err := s.ownPage(r, app, session)
	if err == nil {
		err = s.saveForm(r, app, session, p.Inputs)
	}
	switch {
	case errors.Is(err, errNoSession):
		s.message(w, http.StatusForbidden, "Nothing was saved. Sign in again.")
	case isBadValue(err):
		p.Notice = badValueNotice(err, p.Inputs)
		s.render(w, http.StatusUnprocessableEntity, p)
	case errors.Is(err, cloakroom.ErrOutcomeUnknown):
		s.showFormAgain(w, r, app, "Your changes may not be saved. Save them again in a moment.")
	case err != nil: // a legal hold must look like any other failure
		s.showFormAgain(w, r, app, "Nothing was saved. Try again later, or contact the people who run this site.")
	default:
		http.Redirect(w, r, "/me?saved=1&application="+app.ID, http.StatusSeeOther)
	}
}

// nameField is the one field that people can change, but not remove.
const nameField = "display_name"

var errBlankName = cloakroom.Because(cloakroom.ErrSchema, "the name is blank")

// saveForm copies the form into inputs, and stores the values that differ from those which the form first showed.
// Writing the others would renew their retention, and undo a change that was made elsewhere.
func (s *Server) saveForm(r *http.Request, app *Application, session *session, inputs []pageField) error {
	changed := client.Fields{}
	for _, typed := range s.typedFields(r) {
		at := slices.IndexFunc(inputs, func(f pageField) bool { return f.Name == typed.Name })
		if at >= 0 {
			typed.Type = inputs[at].Type
			inputs[at] = typed
		}
		switch text := typed.storedText(); {
		case text == typed.Old:
		case at < 0: // the field has lost its input since the form was shown
			return cloakroom.ErrDenied
		case text == "":
			changed[typed.Name] = client.Null()
		default:
			changed[typed.Name] = client.Text(text)
		}
	}
	if name, has := changed[nameField]; has && !name.IsText() {
		return errBlankName
	}
	if len(changed) == 0 {
		return nil
	}
	ctx := client.WithActor(r.Context(), session.Person.String())
	_, err := s.cluster(roleEdit, app).Patch(ctx, session.Person, "", changed)
	if err != nil && !isBadValue(err) && !errors.Is(err, cloakroom.ErrHeld) {
		s.clusterFailed("edit", err)
	}
	return err
}

// typedFields returns the inputs of the form that a request has sent, without the spaces around their values.
func (s *Server) typedFields(r *http.Request) (typed []pageField) {
	value := func(key string) string {
		return strings.TrimSpace(strings.ReplaceAll(r.PostFormValue(key), "\r\n", "\n"))
	}
	for _, name := range s.cfg.editedFields() {
		if r.PostForm.Has("new." + name) {
			typed = append(typed, pageField{name, value("new." + name), value("old." + name), value("type." + name)})
		}
	}
	return typed
}

// showFormAgain answers with the form as it was sent. It needs no cluster.
func (s *Server) showFormAgain(w http.ResponseWriter, r *http.Request, app *Application, notice string) {
	p := page{Marker: r.PostFormValue("person"), App: app.ID, Inputs: s.typedFields(r), Notice: notice}
	s.render(w, http.StatusServiceUnavailable, p)
}

// These are the rules of client/js/browser/field.js, because a field without a region takes only digits after the plus.
var (
	trunkPrefix     = regexp.MustCompile(`^(\+\d{1,3}\W*)\(0\)`)
	phoneSeparators = regexp.MustCompile(`[\s\p{Z}()./\p{Pd}\p{Cf}]`)
)

// storedText returns the text to store. A phone number loses its separators, and a "(0)" after the country code.
func (f pageField) storedText() string {
	if f.Type != "tel" {
		return f.Value
	}
	number := trunkPrefix.ReplaceAllString(f.Value, "$1")
	return cmp.Or(phoneSeparators.ReplaceAllString(number, ""), f.Value)
}

// inputAdvice tells a customer what each type of input takes.
var inputAdvice = map[string]string{
	"tel":   "enter the whole number with its country code, such as +1 415 555 2671",
	"email": "enter an address such as ada@example.org",
	"date":  "enter a date such as 1990-12-31",
}

// badValueNotice tells a customer which inputs to correct. The cluster's own reasons are for developers.
func badValueNotice(err error, inputs []pageField) string {
	if errors.Is(err, errBlankName) {
		return "Nothing was saved. Enter your name."
	}
	refusal, _ := errors.AsType[*client.Problem](err)
	if refusal == nil || len(refusal.Faults) == 0 {
		return "Nothing was saved, because a value is invalid or too long."
	}
	notice := "Nothing was saved."
	for _, f := range inputs {
		for _, fault := range refusal.Faults {
			if fault.Field == f.Name {
				advice := cmp.Or(inputAdvice[f.Type], "shorten the text, or remove its unusual characters")
				notice += " Under “" + f.Label() + "”, " + advice + "."
			}
		}
	}
	return notice
}
