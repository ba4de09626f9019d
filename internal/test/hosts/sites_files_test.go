//go:build linux

package hosts

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

func TestIntegrationSitesFilesAreLinted(t *testing.T) {
	integration(t, "phpcs", "rubocop") // compileJava lints Java
	t.Parallel()
	for _, line := range [][]string{
		{"phpcs", "-s", "--standard=testdata/sites/phpcs.xml", "../../../examples/php", "testdata/sites/site.php"},
		{"rubocop", "--cache=false", "--config=testdata/sites/rubocop.yml", "../../../examples/ruby", "testdata/sites/site.rb"},
	} {
		if stdout, stderr, code := run((&guideReader{}).command(line[0], line[1:]...)); code != 0 {
			t.Errorf("%s: exit code %d\n%s%s", line[0], code, stdout, stderr)
		}
	}
}

func TestIntegrationSitesFilesWorkWithOneNode(t *testing.T) {
	integration(t, sitePrograms...)
	t.Parallel()
	addrs, err := ports.Free(2)
	must(t, err)
	r, blocks := pageInAFolder(t, "use/http-api.md", strings.NewReplacer())
	outside := r.folder
	r.folder = filepath.Join(outside, "shop")
	must(t, os.Mkdir(r.folder, 0o700))
	r.save(t, "schema.yaml", blocks["yaml"][0]+"  - {name: note, type: text, purposes: [contact], max_retention: 10y}\n"+typedFields)
	startLine(t, r, blocks["sh"][0], "--listen "+addrs[0]).AwaitLine(t, "In the same folder", defaultTimeout)
	shop := addCustomers(t, outside, addrs[0], addrs[1])
	t.Run("manual", func(t *testing.T) { runSitesPage(t, r, addrs[0]) })
	for _, language := range siteLanguages {
		t.Run(language, func(t *testing.T) {
			c := &siteChecks{shop: shop, node: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addrs[0]})}
			standIn := httptest.NewServer(c)
			t.Cleanup(standIn.Close)
			c.languageSite = startSite(t, language, standIn.URL, shop.Token)
			must(t, c.visit("Zoë 李 \"😀\"", language+"@example.org"))
			if workers := len(c.pids()); workers != 1 && workers != phpWorkers {
				t.Errorf("the site has %d processes", workers)
			}
			t.Run("names", c.checkNames)
			t.Run("login", c.checkLogin)
			t.Run("sign-up", c.checkSignUp)
			t.Run("claim", c.checkClaim)
			t.Run("edit", c.checkEdit)
			t.Run("types", c.checkTypes)
			t.Run("outage", c.checkOutage)
			t.Run("deadline", c.checkDeadline)
			c.process.AwaitLine(t, "showing labels: unauthenticated", defaultTimeout)
			c.checkNoSecret(t, c.process.Log())
		})
	}
}

// runSitesPage runs the blocks of use/php-ruby-java.md directly against the node.
func runSitesPage(t *testing.T, r *guideReader, addr string) {
	_, blocks := pageInAFolder(t, "use/php-ruby-java.md", strings.NewReplacer("127.0.0.1:8200", addr))
	if len(blocks) != 4 {
		t.Fatal("the page has a block that nothing runs")
	}
	code := func(language string) string { return strings.Join(blocks[language], "") }
	r.save(t, "Cloakroom.php", checkoutFile(t, "examples/php/Cloakroom.php"))
	r.save(t, "cloakroom.rb", checkoutFile(t, "examples/ruby/cloakroom.rb"))
	r.save(t, "page.php", "<?php require 'Cloakroom.php';\n"+code("php"))
	r.save(t, "page.rb", "require './cloakroom'\n"+code("ruby"))
	r.save(t, "Page.java", "import java.util.*;\nclass Page { public static void main(String[] args) {\n"+code("java")+"}}\n")
	compileJava(t, r.folder, filepath.Join(r.folder, "Page.java"))
	for _, line := range []string{"php page.php", "ruby -w page.rb", "java -cp " + jackson + ":. Page"} {
		if stdout, stderr, exit := run(r.command("bash", "-ec", code("sh")+line)); stdout != "Ada King\n" || stderr != "" || exit != 0 {
			t.Errorf("%s: exit code %d\n%s%s", line, exit, stdout, stderr)
		}
	}
}

// siteChecks checks a site, and stands between it and the node. Every value that must not be printed contains "Secret".
type siteChecks struct {
	*languageSite
	shop     *safeShop
	node     http.Handler
	fault    atomic.Pointer[http.HandlerFunc]
	requests atomic.Int64
}

func (c *siteChecks) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	c.requests.Add(1)
	if fault := c.fault.Load(); fault != nil {
		(*fault)(w, req)
		return
	}
	c.node.ServeHTTP(w, req)
}

// intercept gives the site's requests to fault until the test ends, and counts them anew.
func (c *siteChecks) intercept(t *testing.T, fault http.HandlerFunc) {
	c.requests.Store(0)
	c.fault.Store(&fault)
	t.Cleanup(func() { c.fault.Store(nil) })
}

// answer answers every request with this status and body.
func (c *siteChecks) answer(t *testing.T, status int, body string) {
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
}

func (c *siteChecks) wantRequests(t *testing.T, want int64) {
	t.Helper()
	if got := c.requests.Load(); got != want {
		t.Errorf("the site made %d requests, want %d", got, want)
	}
}

// wantError asks for a page whose call must fail. want is the error's type and fields. It returns the error's pseudonym.
func (c *siteChecks) wantError(t *testing.T, path string, form siteForm, want string) string {
	t.Helper()
	var failure *siteError
	if err := c.page(path, form, nil); !errors.As(err, &failure) {
		t.Fatalf("%s: got %v, want the error %s", path, err, want)
	}
	if got := strings.Join(append([]string{failure.Type}, failure.Fields...), " "); got != want {
		t.Errorf("%s: got the error %s, want %s", path, got, want)
	}
	c.checkNoSecret(t, failure.Dump)
	return failure.Pseudonym
}

func (c *siteChecks) checkNoSecret(t *testing.T, text string) {
	t.Helper()
	if strings.Contains(text, "Secret") || strings.Contains(text, c.shop.Token) {
		t.Errorf("a value or the token is in:\n%s", text)
	}
}

func (c *siteChecks) wantLogin(t *testing.T, email, want string) {
	t.Helper()
	var id string
	must(t, c.page("/log-in", siteForm{"email": email}, &id))
	if id != want {
		t.Errorf("the login of %q gave %q, want %q", email, id, want)
	}
}

// signUpForm returns a new form, with an address that only this language's site uses.
func (c *siteChecks) signUpForm(mailbox string) siteForm {
	return siteForm{"key": "Secret" + rand.Text(), "fields": siteForm{"display_name": "Secret", "email": c.address(mailbox)}}
}

func (c *siteChecks) address(mailbox string) string {
	return "Secret." + mailbox + "@" + c.language + ".example.org"
}

func (c *siteChecks) checkNames(t *testing.T) {
	ids := []string{c.shop.Objected, c.shop.Restricted, c.shop.Leaving, strings.ToUpper(c.shop.Objected), c.shop.Objected, "4711", "", "ü", c.shop.Objected + "\n"}
	want := []string{"Nora Berg", "Customer " + ids[1][:4], "Customer " + ids[2][:4], "Nora Berg", "Nora Berg", "Customer", "Customer", "Customer", "Customer"}
	got, err := c.names(ids)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}

	// The node's budget does not cover so many unknown ids, so the stand-in names the first id of each request.
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		_, rest, _ := strings.Cut(string(body), `"ids":["`)
		if req.Header.Get("Cloakroom-Page") != "true" || req.Header.Get("Cloakroom-Index") != "the-index" || req.Header.Get("Upgrade") != "" {
			t.Errorf("a page lacks a header, or asks for an upgrade")
		}
		if !strings.Contains(string(body), `"partial_budget":true`) {
			t.Error("a page lacks partial_budget, so a used-up budget would cost it every name")
		}
		fmt.Fprintf(w, `{"subjects":{"%.36s":{"display_name":"First"}}}`, rest)
	})
	ids = manyPseudonyms(2500)
	var names map[string]string
	must(t, c.page("/names", siteForm{"ids": ids, "index": "the-index"}, &names))
	for i, id := range ids {
		if (names[id] == "First") != (i%1000 == 0) || names[id] == "" {
			t.Fatalf("id %d has the name %q", i, names[id])
		}
	}
	_, err = c.names(nil)
	must(t, err)
	c.wantRequests(t, 3)
}

func manyPseudonyms(n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("63b6f1de-8c3f-4a1e-9d7a-%012d", i)
	}
	return ids
}

func (c *siteChecks) checkLogin(t *testing.T) {
	c.wantLogin(t, "NORA@example.org", c.shop.Objected)
	for _, email := range []string{"ivo@example.org", "mia@example.org", "nonsense", "", " "} {
		c.wantLogin(t, email, "")
	}
	c.wantError(t, "/log-in", siteForm{"email": "INVALID"}, "invalid-utf8")
	c.answer(t, http.StatusOK, `{"ids":[],"complete":false}`)
	c.wantError(t, "/log-in", siteForm{"email": "Secret@example.org"}, "unavailable")
}

func (c *siteChecks) checkSignUp(t *testing.T) {
	for want, fields := range map[string]siteForm{
		"value-taken email": {"display_name": "Secret", "email": "ivo@example.org"},
		"schema email":      {"email": "Secret"},
		"invalid-utf8":      {"display_name": "INVALID"},
	} {
		if c.wantError(t, "/sign-up", siteForm{"key": rand.Text(), "fields": fields}, want) != "" {
			t.Errorf("%s has a pseudonym", want)
		}
	}
	c.wantError(t, "/sign-up", siteForm{"key": "Secret", "fields": siteForm{"display_name": "Secret"}}, "short-key")

	// The node stores the person, but its answer is lost.
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		if c.requests.Load() == 1 {
			c.node.ServeHTTP(httptest.NewRecorder(), req)
			panic(http.ErrAbortHandler)
		}
		c.node.ServeHTTP(w, req)
	})
	var id string
	form := c.signUpForm("lost")
	must(t, c.page("/sign-up", form, &id))
	c.wantRequests(t, 3)
	c.wantLogin(t, c.address("lost"), id)
	must(t, c.page("/erase", siteForm{"id": id}, nil))
	c.wantError(t, "/sign-up", form, "erased")
}

// checkClaim lets a sign-up fail after its commit.
func (c *siteChecks) checkClaim(t *testing.T) {
	var empty map[string][]string
	if err := c.page("/claim", siteForm{"ids": []string{}}, &empty); err != nil || len(empty) != 4 {
		t.Errorf("a day without sign-ups: got %v, %v, want four empty lists", empty, err)
	}
	var winner atomic.Value
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		if c.requests.Load() == 2 { // the claim
			var id string
			if err := c.page("/sign-up", c.signUpForm("race"), &id); err != nil {
				t.Error(err)
			}
			winner.Store(id)
		}
		c.node.ServeHTTP(w, req)
	})
	loser := c.wantError(t, "/sign-up", c.signUpForm("race"), "value-taken email")
	c.wantLogin(t, c.address("race"), winner.Load().(string))

	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		if c.requests.Load() == 2 {
			http.Error(w, "<html>", http.StatusServiceUnavailable)
			return
		}
		c.node.ServeHTTP(w, req)
	})
	unclaimed := c.wantError(t, "/sign-up", c.signUpForm("unclaimed"), "unavailable")
	var lists map[string][]string
	must(t, c.page("/claim", siteForm{"ids": []string{loser, unclaimed, c.shop.Leaving}}, &lists))
	want := map[string][]string{"claimed": {unclaimed}, "value_taken": {loser}, "missing": {c.shop.Leaving}, "unavailable": {}}
	if !maps.EqualFunc(lists, want, slices.Equal) {
		t.Errorf("the daily claim gave %v, want %v", lists, want)
	}
}

func (c *siteChecks) checkEdit(t *testing.T) {
	var id string
	must(t, c.page("/sign-up", c.signUpForm("edit"), &id))
	read := func(want siteForm, fields ...string) string {
		t.Helper()
		var person sitePerson
		must(t, c.page("/read", siteForm{"id": id, "fields": fields}, &person))
		if !maps.Equal(person.Fields, want) {
			t.Errorf("the form shows %v, want %v", person.Fields, want)
		}
		return person.Version
	}
	edit := func(version string, fields siteForm) siteForm {
		return siteForm{"id": id, "version": version, "fields": fields}
	}
	version := read(siteForm{"display_name": "Secret"}, "display_name", "note") // the note is withheld
	must(t, c.page("/edit", edit(version, siteForm{}), nil))
	c.wantError(t, "/edit", edit(version, siteForm{"email": "nora@example.org"}), "value-taken email")
	c.wantError(t, "/edit", edit(version, siteForm{"display_name": "INVALID"}), "invalid-utf8")
	c.wantError(t, "/edit", edit("1\r\nA: b", siteForm{"display_name": "Secret"}), "malformed")
	must(t, c.page("/edit", edit(version, siteForm{"display_name": nil}), nil))
	c.wantError(t, "/edit", edit(version, siteForm{"display_name": "Secret"}), "version")
	read(siteForm{"display_name": nil}, "display_name")
	c.wantError(t, "/read", siteForm{"id": c.shop.Restricted, "fields": []string{"email"}}, "not-found")
	c.wantError(t, "/erase", siteForm{"id": "../claim"}, "malformed-id")

	c.intercept(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cloakroom-Withheld", "note,*")
		fmt.Fprint(w, `{"version":"1","fields":{"email":"a@example.org"}}`)
	})
	read(siteForm{"email": "a@example.org"}, "display_name", "email", "note")
}

func (c *siteChecks) checkOutage(t *testing.T) {
	fails := func(want string, requests int64) {
		t.Helper()
		must(t, c.shows(c.shop.Objected, "", "Customer "+c.shop.Objected[:4]))
		c.wantError(t, "/log-in", siteForm{"email": "Secret@example.org"}, want)
		c.wantError(t, "/sign-up", c.signUpForm("outage"), want)
		c.wantError(t, "/erase", siteForm{"id": c.shop.Objected}, want)
		c.wantRequests(t, requests)
	}
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		req.Header.Set("Authorization", "Bearer wrong")
		c.node.ServeHTTP(w, req)
	})
	fails("unauthenticated", 4)
	c.answer(t, http.StatusServiceUnavailable, "<html>Secret")
	fails("unavailable", 4)
	c.answer(t, http.StatusOK, `{"subjects":{"Secret`)
	fails("unavailable", 4)
	c.answer(t, http.StatusForbidden, "")
	fails("status-403", 4)
	c.intercept(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	fails("unavailable", 7) // only the page does not try twice
	c.answer(t, http.StatusGatewayTimeout, `{"type":"/problems/outcome-unknown"}`)
	fails("unavailable", 7) // after a node has died, the proxy's three attempts can end just before an erasure does
}

// checkDeadline sends answers that never end. The page has ten chunks, so a second for each chunk would fail too.
func (c *siteChecks) checkDeadline(t *testing.T) {
	c.intercept(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for range 400 {
			fmt.Fprint(w, " ")
			if http.NewResponseController(w).Flush() != nil {
				return
			}
			<-tick.C
		}
		t.Error("the site did not close the connection")
	})
	begun := time.Now()
	names, err := c.names(manyPseudonyms(10_000))
	must(t, err)
	if took := time.Since(begun); took > 5*time.Second || names[9999] != "Customer 63b6" {
		t.Errorf("the page took %v, and shows %q", took, names[9999])
	}
}
