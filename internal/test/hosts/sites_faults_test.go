//go:build linux

package hosts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// proxiedSites are a site in each language, behind one HAProxy, in front of a cluster with TLS.
type proxiedSites struct {
	t          *testing.T
	fleet      *Fleet
	proxy      *haproxy
	port       string // of every node's API
	token      string
	sites      map[string]*languageSite
	ids, names []string // of a page
	visits     int
}

// nodeIP returns 127.0.0.11 for n1, and so on.
func nodeIP(name string) string { return "127.0.0.1" + strings.TrimPrefix(name, "n") }

func startProxiedSites(t *testing.T) *proxiedSites {
	f := newFleet(t, nil)
	p := &proxiedSites{t: t, fleet: f, port: freePort(t), sites: map[string]*languageSite{}}
	f.APIName = sharedName
	f.place = func(name string) Place { return sharedPort{Loopback(t), nodeIP(name) + ":" + p.port} }
	n1 := f.Bootstrap("n1", "--schema", saveShopSchema(t))
	f.Join(n1, "n2", "n3")
	f.AwaitSettled(3, defaultTimeout)
	p.token = f.Principal(n1, "site", siteGrant(t)...)
	p.proxy = startHAProxy(t, n1.Do("operator", "nodes", "ca"), p.port, []string{nodeIP("n1"), nodeIP("n2"), nodeIP("n3")})
	p.proxy.awaitReady(t)

	importer := f.Principal(n1, "importer", "--action", "deposit", "--all-fields")
	client := f.Client()
	defer client.CloseIdleConnections()
	for i := range 50 {
		name := fmt.Sprint("Zoë Lovelace ", i)
		a := n1.sendWithRetry(client, importer, "POST", "/v1/subjects", `{"fields":{"display_name":"`+name+`"}}`)
		var person struct{ ID string }
		if a.code != http.StatusCreated || json.Unmarshal(a.body, &person) != nil {
			t.Fatal(a)
		}
		p.ids = append(p.ids, person.ID)
		p.names = append(p.names, name)
	}
	for _, language := range siteLanguages {
		p.sites[language] = startSite(t, language, p.proxy.URL, p.token)
	}
	return p
}

// siteGrant returns the flags with which docs/use/php-ruby-java.md creates the site's principal.
func siteGrant(t *testing.T) []string {
	_, rest, found := strings.Cut(readText(t, "../../../docs/use/php-ruby-java.md"), "`cloakroom principals create site ")
	if !found {
		t.Fatal("the page creates no principal")
	}
	flags, _, _ := strings.Cut(rest, "`")
	return strings.Fields(flags)
}

// saveShopSchema returns a file with the schema of docs/use/http-api.md.
func saveShopSchema(t *testing.T) string {
	path := t.TempDir() + "/schema.yaml"
	schema := fenced.FindStringSubmatch(readText(t, "../../../docs/use/http-api.md"))[2]
	must(t, os.WriteFile(path, []byte(schema), 0o600))
	return path
}

// page asks a site for the page, and reports whether it has all names. A label is no error, but any other text is.
func (p *proxiedSites) page(site *languageSite) (complete bool, err error) {
	shown, err := site.names(p.ids)
	if err != nil {
		return false, err
	}
	if len(shown) != len(p.ids) {
		return false, fmt.Errorf("got %d names for %d ids", len(shown), len(p.ids))
	}
	for i, name := range shown {
		if name != p.names[i] && name != "Customer "+p.ids[i][:4] {
			return false, fmt.Errorf("got %q in place of %q or its label", name, p.names[i])
		}
	}
	return slices.Equal(shown, p.names), nil
}

// awaitPages waits until every site shows twelve pages in a row with names, or as many with labels. So every node has had its turns.
func (p *proxiedSites) awaitPages(withNames bool) {
	p.t.Helper()
	for language, site := range p.sites {
		Await(p.t, defaultTimeout, func() error {
			for range 12 {
				complete, err := p.page(site)
				must(p.t, err)
				if complete != withNames {
					return fmt.Errorf("%s: a page has names: %t", language, complete)
				}
			}
			return nil
		})
	}
}

// visit lets a customer of each site sign up, log in, edit and leave.
func (p *proxiedSites) visit() {
	var visitors sync.WaitGroup
	for language, site := range p.sites {
		p.visits++
		address := fmt.Sprintf("visitor%d@example.org", p.visits)
		visitors.Go(func() {
			if err := site.visit("Grace Hopper", address); err != nil {
				p.t.Errorf("%s: %v", language, err)
			}
		})
	}
	visitors.Wait()
}

// pageFigures describe the traffic of one site during one fault.
type pageFigures struct {
	mu                   sync.Mutex
	pages, slow, partial int
	longestAbout         time.Duration // of the pages that need no name
}

// load asks a site for a page with names and one without, about six times a second, until ctx ends.
func (p *proxiedSites) load(ctx context.Context, site *languageSite) *pageFigures {
	f := &pageFigures{}
	var requests sync.WaitGroup
	for tick := time.Tick(170 * time.Millisecond); ctx.Err() == nil; <-tick {
		begun := time.Now()
		requests.Go(func() { // ends with its request
			complete, err := p.page(site)
			if err != nil {
				p.t.Error(err)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.pages++
			if time.Since(begun) > time.Second {
				f.slow++
			}
			if !complete {
				f.partial++
			}
		})
		requests.Go(func() { // likewise
			if err := site.about(); err != nil {
				p.t.Error(err)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.longestAbout = max(f.longestAbout, time.Since(begun))
		})
	}
	requests.Wait()
	return f
}

// during runs a fault while all sites get traffic, and logs their figures.
func (p *proxiedSites) during(name string, fault func()) {
	p.t.Helper()
	ctx, stop := context.WithCancel(p.t.Context())
	var loads sync.WaitGroup
	defer loads.Wait()
	defer stop()
	for language, site := range p.sites {
		loads.Go(func() { // ends with ctx
			f := p.load(ctx, site)
			p.t.Logf("%s, %s: of %d pages, %d took over a second and %d lacked names; the longest page that needs no name took %v",
				name, language, f.pages, f.slow, f.partial, f.longestAbout.Round(time.Millisecond))
		})
	}
	fault()
}

// logPHPTime logs PHP's processor time for a page through the proxy, and over a new TLS connection to a node, in three turns.
func (p *proxiedSites) logPHPTime() {
	folder := p.t.TempDir()
	must(p.t, os.WriteFile(folder+"/ca.ini", []byte("curl.cainfo = "+p.proxy.folder+"/cloakroom-ca.pem\n"), 0o600))
	direct := startSite(p.t, "php", "https://"+nodeIP("n1")+":"+p.port, p.token, "PHP_INI_SCAN_DIR=:"+folder)
	for range 3 {
		p.t.Logf("PHP's processor time for a page: %v through the proxy, and %v directly", p.timePerPage(p.sites["php"]), p.timePerPage(direct))
	}
}

func (p *proxiedSites) timePerPage(site *languageSite) time.Duration {
	const pages = 400
	used := func() (sum time.Duration) {
		for _, pid := range site.pids() {
			var running time.Duration
			_, err := fmt.Sscan(readText(p.t, fmt.Sprintf("/proc/%d/schedstat", pid)), &running)
			must(p.t, err)
			sum += running
		}
		return sum
	}
	before := used()
	for range pages {
		if complete, err := p.page(site); !complete {
			p.t.Fatalf("a page lacks names: %v", err)
		}
	}
	return (used() - before) / pages
}

// lasting runs check, and returns no sooner than the time in FAULT_TIME, which is for measuring.
func lasting(check func()) {
	length, _ := time.ParseDuration(os.Getenv("FAULT_TIME"))
	end := time.After(length)
	check()
	<-end
}

// No page fails, and customers go on while a majority serves. The figures depend on the machine, so the test only logs them.
func TestIntegrationSitesKeepTheirPagesBehindHAProxy(t *testing.T) {
	integration(t, append([]string{"haproxy"}, sitePrograms...)...)
	t.Parallel()
	p := startProxiedSites(t)
	f := p.fleet
	serve := func() {
		p.visit()
		p.awaitPages(true)
	}
	settle := func() {
		f.AwaitSettled(3, defaultTimeout)
		p.awaitPages(true)
	}
	serve()
	if os.Getenv("FAULT_TIME") != "" {
		p.logPHPTime()
	}

	p.during("one node hangs", func() {
		must(t, f.Node("n3").Process().Pause())
		lasting(serve)
		must(t, f.Node("n3").Process().Resume())
		settle()
	})
	p.during("a node is killed", func() {
		f.Node("n2").Process().Kill()
		lasting(serve)
		f.Node("n2").Run("")
		settle()
	})
	p.during("all nodes hang", func() {
		for _, name := range f.Names() {
			must(t, f.Node(name).Process().Pause())
		}
		lasting(func() {
			p.proxy.AwaitLine(t, "has no server available", defaultTimeout)
			p.awaitPages(false)
		})
		for _, name := range f.Names() {
			must(t, f.Node(name).Process().Resume())
		}
		settle()
	})
	p.during("all nodes restart in turn", func() {
		for _, name := range f.Names() {
			must(t, f.Node(name).Process().Stop(defaultTimeout))
			f.Node(name).Run("")
			f.AwaitSettled(3, defaultTimeout)
		}
		serve()
	})
	p.during("a fourth node joins", func() {
		p.proxy.dns.set(sharedLabel, nodeIP("n1"), nodeIP("n2"), nodeIP("n3"), nodeIP("n4"))
		f.Join(f.Node("n1"), "n4")
		p.proxy.AwaitLine(t, "to "+nodeIP("n4"), defaultTimeout)
		serve()
		unused := strings.Count(p.proxy.Log(), "No IP for server")
		p.proxy.dns.set(sharedLabel, nodeIP("n4"))
		Await(t, defaultTimeout, func() error {
			if gone := strings.Count(p.proxy.Log(), "No IP for server") - unused; gone < 3 {
				return fmt.Errorf("the proxy has dropped %d addresses", gone)
			}
			return nil
		})
		p.awaitPages(true) // only through the new node
		p.visit()
	})
	p.proxy.checkHoldsNone(t, append([]string{p.token, "Lovelace", "Hopper", "visitor"}, p.ids...)...)
}
