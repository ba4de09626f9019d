package surface

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// Routes lists the calls of an OpenAPI description with their requests and answers. Every line
// begins with server. A named schema is listed once, under its name, because generated clients have
// a type of that name.
func Routes(server, file string) ([]string, error) {
	loader := openapi3.NewLoader()
	loader.IsExternalRefsAllowed = true
	doc, err := loader.LoadFromFile(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	r := &routes{server, map[string]bool{}}
	for path, item := range doc.Paths.Map() {
		for method, call := range item.Operations() {
			at := server + " " + method + " " + path
			r.add(at)
			if call.Security != nil && (len(*call.Security) == 0 || slices.ContainsFunc(*call.Security, func(s openapi3.SecurityRequirement) bool { return len(s) == 0 })) {
				r.add(at, "needs no token")
			}
			r.takes(at, append(slices.Clone(item.Parameters), call.Parameters...), call.RequestBody)
			for status, answer := range call.Responses.Map() {
				r.answers(at, status, answer.Value)
			}
		}
	}
	return sorted(r.lines), nil
}

type routes struct {
	server string
	lines  map[string]bool
}

// add adds a line, and reports whether it is new.
func (r *routes) add(words ...string) bool {
	line := strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
	known := r.lines[line]
	r.lines[line] = true
	return !known
}

func (r *routes) takes(where string, parameters openapi3.Parameters, body *openapi3.RequestBodyRef) {
	for _, parameter := range parameters {
		p := parameter.Value
		name := p.In + " " + p.Name
		r.add(where, "takes", name)
		if p.Required && p.In != openapi3.ParameterInPath {
			r.add(where, "needs", name)
		}
		r.request(r.server+" takes "+name, p.Schema)
	}
	if body != nil {
		for kind, content := range body.Value.Content {
			r.request(where+" takes "+kind, content.Schema)
		}
	}
}

// answers lists an answer. All problems of a status have the same headers.
func (r *routes) answers(where, status string, answer *openapi3.Response) {
	where += " answers " + status
	if len(answer.Content) == 0 {
		r.add(where)
	}
	headers := where
	for kind, content := range answer.Content {
		r.answer(where+" "+kind, content.Schema, "")
		if kind == "application/problem+json" {
			headers = r.server + " answers " + status
		}
	}
	for name := range answer.Headers {
		r.add(headers, "with header", name)
	}
}

// request lists the allowed shape of a value in a request. The required members of an object share
// one line, because requiring one more breaks clients. Each limit has its own line.
func (r *routes) request(where string, ref *openapi3.SchemaRef) {
	s := ref.Value
	if ref.Ref != "" {
		r.add(where, path.Base(ref.Ref))
		if where = r.server + " takes " + path.Base(ref.Ref); !r.add(where, kindOf(s)) {
			return
		}
	}
	preset := ""
	if s.Default != nil {
		preset = "= " + jsonText(s.Default)
	}
	r.add(where, kindOf(s), preset)
	for _, limit := range limits(s) {
		r.add(where, limit)
	}
	if len(s.Required) > 0 {
		r.add(where, "needs", strings.Join(slices.Sorted(slices.Values(s.Required)), ", "))
	}
	for name, value := range s.Properties {
		if !value.Value.ReadOnly {
			r.request(member(where, name), value)
		}
	}
	r.inside(where, s, r.request)
}

// answer lists the shape of a value in an answer. always is "always" for a required member, else "".
func (r *routes) answer(where string, ref *openapi3.SchemaRef, always string) {
	s := ref.Value
	if ref.Ref != "" {
		r.add(where, path.Base(ref.Ref), always)
		where, always = r.server+" answers "+path.Base(ref.Ref), ""
		if !r.add(where, kindOf(s)) {
			return
		}
	}
	r.add(where, kindOf(s), always)
	for name, value := range s.Properties {
		always := ""
		if slices.Contains(s.Required, name) {
			always = "always"
		}
		r.answer(member(where, name), value, always)
	}
	for _, name := range s.Required {
		if s.Properties[name] == nil { // another part of the description defines it
			r.add(member(where, name), "always")
		}
	}
	r.inside(where, s, func(at string, ref *openapi3.SchemaRef) { r.answer(at, ref, "") })
}

// inside visits the unnamed parts of a schema (alternatives, items, map values), and lists its
// enumerated values.
func (r *routes) inside(where string, s *openapi3.Schema, visit func(string, *openapi3.SchemaRef)) {
	for _, one := range slices.Concat(s.OneOf, s.AnyOf, s.AllOf) {
		visit(where, one)
	}
	if s.Else != nil {
		visit(where, s.Else)
	}
	if s.Items != nil {
		visit(where+"[]", s.Items)
	}
	if s.AdditionalProperties.Schema != nil {
		visit(where+"{}", s.AdditionalProperties.Schema)
	}
	for _, value := range s.Enum {
		r.add(where, "may be", jsonText(value))
	}
	if s.Const != nil {
		r.add(where, "may be", jsonText(s.Const))
	}
}

// member returns the path of a member: "api answers Status .memory.locked".
func member(where, name string) string {
	if last := where[strings.LastIndexByte(where, ' ')+1:]; !strings.HasPrefix(last, ".") {
		where += " "
	}
	return where + "." + name
}

func kindOf(s *openapi3.Schema) string {
	words := []string{strings.Join(s.Type.Slice(), "|"), s.Format, s.ContentEncoding}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

// limits are the rules for one value in a request, as the description has them.
func limits(s *openapi3.Schema) []string {
	var list []string
	add := func(name string, set bool, value any) {
		if set {
			list = append(list, name+" "+jsonText(value))
		}
	}
	add("minimum", s.Min != nil, s.Min)
	add("maximum", s.Max != nil, s.Max)
	add("minLength", s.MinLength > 0, s.MinLength)
	add("maxLength", s.MaxLength != nil, s.MaxLength)
	add("pattern", s.Pattern != "", s.Pattern)
	add("minItems", s.MinItems > 0, s.MinItems)
	add("maxItems", s.MaxItems != nil, s.MaxItems)
	add("maxProperties", s.MaxProps != nil, s.MaxProps)
	add("uniqueItems", s.UniqueItems, true)
	return list
}

func jsonText(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err) // it came from YAML
	}
	return strings.TrimSpace(text.String())
}
