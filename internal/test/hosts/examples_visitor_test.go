//go:build linux

package hosts

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	shopFormToken   = regexp.MustCompile(`name="(key|user|version|csrfmiddlewaretoken)" value="(.*?)"`)
	shopFormWithGET = regexp.MustCompile(`<form( action="[^"]*")?>|method="get"`)
	shopListItem    = regexp.MustCompile(`<li>([^<]*)</li>`)
)

// shopVisitor uses a shop of examples as a browser does.
type shopVisitor struct {
	t    *testing.T
	url  string
	http http.Client

	fetchSite string // the header Sec-Fetch-Site of its forms
}

func (s *exampleShop) visitor() *shopVisitor {
	jar, _ := cookiejar.New(nil) // never fails
	browser := http.Client{Jar: jar, Timeout: defaultTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	return &shopVisitor{t: s.t, url: "http://" + s.addr, http: browser}
}

func (v *shopVisitor) post(address string, form url.Values) (*http.Response, error) {
	request, err := http.NewRequest(http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Sec-Fetch-Site", cmp.Or(v.fetchSite, "same-origin"))
	return v.http.Do(request)
}

// visit gets a page, or posts the form if there is one. The status and the body, joined by a space, must match want.
func (v *shopVisitor) visit(path string, form url.Values, want string) string {
	v.t.Helper()
	send := v.http.Get
	if form != nil {
		send = func(address string) (*http.Response, error) { return v.post(address, form) }
	}
	response, err := send(v.url + path)
	if err != nil {
		v.t.Error(err)
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	page := fmt.Sprintf("%d %s", response.StatusCode, body)
	if err != nil || !regexp.MustCompile("(?s)^("+want+")").MatchString(page) {
		v.t.Errorf("%.40s %v: want %s, got %v and\n%s", path, form, want, err, page)
	}
	if response.StatusCode == http.StatusOK && !strings.Contains(response.Header.Get("Cache-Control"), "no-store") {
		v.t.Errorf("%s may be cached", path)
	}
	if shopFormWithGET.MatchString(page) {
		v.t.Errorf("%s has a form that would put what is typed into the URL", path)
	}
	return page
}

// form loads the home page, and returns its hidden inputs together with the given values and a password.
func (v *shopVisitor) form(name, email string) url.Values {
	v.t.Helper()
	form := url.Values{"display_name": {name}, "email": {email}, "password": {"correct horse"}}
	for _, input := range shopFormToken.FindAllStringSubmatch(v.visit("/", nil, "200"), -1) {
		form.Set(input[1], input[2])
	}
	return form
}

func (v *shopVisitor) submit(path, name, email, want string) string {
	v.t.Helper()
	return v.visit(path, v.form(name, email), want)
}

// search sends the search form. An empty text lists the newest customers.
func (v *shopVisitor) search(text, want string) string {
	v.t.Helper()
	form := v.form("", "")
	return v.visit("/search", url.Values{"q": {text}, "csrfmiddlewaretoken": form["csrfmiddlewaretoken"]}, want)
}

// sees checks the list of names that a search finds.
func (v *shopVisitor) sees(text string, want ...string) {
	v.t.Helper()
	var got []string
	for _, item := range shopListItem.FindAllStringSubmatch(v.search(text, shopLoggedIn), -1) {
		got = append(got, html.UnescapeString(item[1]))
	}
	if !slices.Equal(got, want) {
		v.t.Errorf("a search for %q lists %q, want %q", text, got, want)
	}
}
