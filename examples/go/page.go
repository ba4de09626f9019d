package main

import (
	"cmp"
	"crypto/rand"
	"embed"
	"html/template"
	"log"
	"net/http"
	"net/url"
	"strings"
)

//go:embed page.html style.css
var files embed.FS

var (
	pageTemplate = template.Must(template.New("page.html").Funcs(template.FuncMap{"newKey": rand.Text}).ParseFS(files, "page.html"))
	labels       = map[string]string{"display_name": "Name", "email": "E-mail address"}
)

// page is what page.html shows: the account, the forms for guests, that the account is deleted, or only the errors.
type page struct {
	UserID  int        // of the account that is shown, or 0
	Me      url.Values // nil if the account cannot be read
	Names   []string
	Search  string
	Guest   bool
	Deleted bool
	Errors  map[string]string     // by the action of the form
	Typed   map[string]url.Values // likewise
}

type input struct {
	Name, Label, Value string
	Required           bool
}

func label(name string) string {
	return cmp.Or(labels[name], strings.ToUpper(name[:1])+strings.ReplaceAll(name[1:], "_", " "))
}

// Input returns an input of a form, with what the visitor has typed or else the stored value.
func (p *page) Input(action, name string) input {
	values := p.Me
	if p.Typed[action].Has(name) {
		values = p.Typed[action]
	}
	return input{name, label(name), values.Get(name), required[name]}
}

// Inputs returns an input for each field that is not withheld.
func (p *page) Inputs(action string) (list []input) {
	for _, name := range fieldNames {
		if p.Guest || p.Me.Has(name) || p.Typed[action].Has(name) {
			list = append(list, p.Input(action, name))
		}
	}
	return list
}

func (p *page) send(w http.ResponseWriter, status int) {
	w.WriteHeader(status)
	if err := pageTemplate.Execute(w, p); err != nil {
		log.Print(err)
	}
}
