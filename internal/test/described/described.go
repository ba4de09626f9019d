// Package described checks, in tests, that a server's requests and responses
// match its OpenAPI description.
package described

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
)

// Document is a parsed OpenAPI description.
type Document struct {
	*openapi3.T
	name   string // of the file, without its folder
	router routers.Router
}

// registerFormats runs once, because the library keeps its formats in a map without a lock.
var registerFormats = sync.OnceFunc(func() {
	// The library has no validator for the format "uuid" by default.
	openapi3.DefineStringFormatValidator("uuid", openapi3.NewCallbackValidator(func(text string) error {
		if strings.Count(text, "-") != 4 || len(text) != 36 {
			return errors.New("no UUID")
		}
		return nil
	}))
	for _, kind := range [...]string{"text/event-stream", "application/x-pem-file"} {
		openapi3filter.RegisterBodyDecoder(kind, openapi3filter.RegisteredBodyDecoder("text/plain"))
	}
})

// Load reads a description and the files that it refers to.
func Load(t testing.TB, file string) *Document {
	t.Helper()
	return load(t, file, openapi3.NewLoader())
}

// LoadReleased is like Load, but permits members that the description does not know.
func LoadReleased(t testing.TB, file string) *Document {
	t.Helper()
	// An object can then match several alternatives of a oneOf.
	permit := strings.NewReplacer("additionalProperties: false", "additionalProperties: true", "oneOf:", "anyOf:")
	loader := openapi3.NewLoader()
	loader.ReadFromURIFunc = func(loader *openapi3.Loader, location *url.URL) ([]byte, error) {
		text, err := openapi3.ReadFromFile(loader, location)
		return []byte(permit.Replace(string(text))), err
	}
	return load(t, file, loader)
}

func load(t testing.TB, file string, loader *openapi3.Loader) *Document {
	t.Helper()
	registerFormats()
	loader.IsExternalRefsAllowed = true
	doc, err := loader.LoadFromFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(context.Background()); err != nil {
		t.Fatal(err)
	}
	router, err := gorillamux.NewRouter(doc)
	if err != nil {
		t.Fatal(err)
	}
	return &Document{doc, filepath.Base(file), router}
}

// Exchange is a request and its answer.
type Exchange struct {
	Method, Target, Body string
	Header               http.Header // header of the request
	Status               int
	AnswerHeader         http.Header
	Answer               string
}

// Check fails the test if the answer does not match the description, or if the request's validity
// under the description differs from fits. An undescribed route must answer 404 or 405.
func (d *Document) Check(t testing.TB, e *Exchange, fits bool) {
	t.Helper()
	input := d.find(t, e)
	if input == nil {
		return
	}
	if err := openapi3filter.ValidateRequest(context.Background(), input); (err == nil) != fits {
		t.Errorf("%s %s: the description says of the request: %v; want it to fit: %v", e.Method, e.Target, err, fits)
	}
	d.answer(t, e, input)
}

// Path returns the described path that e matches, such as /v1/subjects/{id}.
func (d *Document) Path(t testing.TB, e *Exchange) string {
	t.Helper()
	if input := d.find(t, e); input != nil {
		return input.Route.Path
	}
	return ""
}

// CheckAnswer is like Check, but does not validate the request.
func (d *Document) CheckAnswer(t testing.TB, e *Exchange) {
	t.Helper()
	if input := d.find(t, e); input != nil {
		d.answer(t, e, input)
	}
}

// Mismatch returns the described path that e matches, and what is wrong with its answer. The path of an undescribed route is "".
func (d *Document) Mismatch(t testing.TB, e *Exchange) (path string, err error) {
	t.Helper()
	input := d.route(t, e)
	if input == nil {
		return "", nil
	}
	return input.Route.Path, validateAnswer(e, input)
}

// find is route, but fails the test if an undescribed route has answered.
func (d *Document) find(t testing.TB, e *Exchange) *openapi3filter.RequestValidationInput {
	t.Helper()
	input := d.route(t, e)
	if input == nil && e.Status != http.StatusNotFound && e.Status != http.StatusMethodNotAllowed {
		t.Errorf("%s %s is not described, and answers %d", e.Method, e.Target, e.Status)
	}
	return input
}

// route returns nil for an undescribed route.
func (d *Document) route(t testing.TB, e *Exchange) *openapi3filter.RequestValidationInput {
	t.Helper()
	target, err := url.Parse(e.Target)
	if err != nil {
		t.Fatal(err)
	}
	req := &http.Request{
		Method:        e.Method,
		URL:           target,
		Header:        e.Header.Clone(),
		Body:          io.NopCloser(strings.NewReader(e.Body)),
		ContentLength: int64(len(e.Body)),
	}
	route, params, err := d.router.FindRoute(req)
	if err != nil {
		return nil
	}
	return &openapi3filter.RequestValidationInput{Request: req, PathParams: params, Route: route, QueryParams: target.Query(),
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true}}
}

func (d *Document) answer(t testing.TB, e *Exchange, input *openapi3filter.RequestValidationInput) {
	t.Helper()
	d.record(t, e)
	if err := validateAnswer(e, input); err != nil {
		t.Errorf("%s %s answers %d: %v\n%s", e.Method, e.Target, e.Status, err, e.Answer)
	}
}

func validateAnswer(e *Exchange, input *openapi3filter.RequestValidationInput) error {
	out := &openapi3filter.ResponseValidationInput{RequestValidationInput: input, Status: e.Status, Header: e.AnswerHeader,
		Body: io.NopCloser(strings.NewReader(e.Answer)), Options: input.Options}
	return openapi3filter.ValidateResponse(context.Background(), out)
}
