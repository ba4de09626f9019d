//go:build linux

package hosts

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// clientLanguage says how to run the programs of client/js or client/python.
type clientLanguage struct {
	name, fence        string // of its page in docs, and of the code blocks there
	read               string // a statement that fails if the page's client is closed
	tests, eval, pages []string
}

var clientLanguages = []clientLanguage{{
	name: "node", fence: "js",
	read:  `await cloakroom.get("63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b");`,
	tests: []string{"sh", "-c", "exec node --test --test-reporter=tap test/*.test.js"},
	eval:  []string{"node", "--input-type=module", "--eval"},
	pages: []string{"node", "test/pages.js"},
}, {
	name: "python", fence: "python",
	read:  `cloakroom.get("63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b")`,
	tests: []string{"python3", "-m", "unittest", "discover", "tests"},
	eval:  []string{"python3", "-c"},
	pages: []string{"python3", "tests/pages.py"},
}}

var clientGrant = []string{"--action", "deposit,update,read,resolve,erase,events", "--all-fields", "--all-issuers"}

// Each language runs its tests and the examples of its page against three nodes of its own.
func TestClients(t *testing.T) {
	needsClients(t)
	for _, language := range clientLanguages {
		t.Run(language.name, func(t *testing.T) {
			t.Parallel()
			app := newClientApp(t)
			examples := language.examples(t, "../../../docs/use/"+language.name+".md", "testdata/"+language.name+"_examples.md")
			const dies, down = "A node that dies", "Nothing reachable"
			for heading, code := range examples {
				if heading != dies && heading != down {
					app.example(language, heading, code+language.read) // the client must stay open for the page's next example
				}
			}
			runSuite(t, app.command(language.tests))
			app.fleet.Node("n3").Process().Kill()
			app.example(language, dies, examples[dies])
			app.fleet.Node("n2").Process().Kill()
			app.fleet.Node("n1").Process().Kill()
			app.example(language, down, examples[down])
		})
	}
}

// The machine that the client uses drops every packet, from the client and from the other nodes.
func TestClientsWhileAMachineVanishes(t *testing.T) {
	if os.Getenv("CLIENTS") == "" || os.Getenv("VANISH") == "" {
		t.Skip("VANISH=1 make clients ARGS=-v measures it")
	}
	for _, language := range clientLanguages {
		t.Run(language.name, func(t *testing.T) {
			network := NewNetwork(t)
			f, n1 := startThreeNodes(t, network)
			Await(t, time.Minute, func() error { return n1.Balanced("n1", "n2", "n3") })
			app := &clientApp{t: t, fleet: f}
			app.configure(f.Principal(n1, "app", clientGrant...), nil, n1.URL(), f.Node("n2").URL(), f.Node("n3").URL())
			p := start(t, app.command(language.pages))
			p.AwaitLine(t, "cut now", time.Minute)
			for _, other := range []string{"console", "n2", "n3"} {
				network.Cut("n1", other)
			}
			if p.AwaitEnd(t, time.Minute) != 0 {
				t.Fail()
			}
			t.Log(p.Log())
		})
	}
}

// clientApp runs programs in the folder CLIENTS, where both packages are installed.
type clientApp struct {
	t     *testing.T
	fleet *Fleet
	env   []string
}

// newClientApp starts three nodes. The application reaches n3 first and then n2, both under the
// cluster's own CA. n1 speaks plain HTTP, and also stands behind a proxy, and behind one that adds the token.
func newClientApp(t *testing.T) *clientApp {
	f := newFleet(t, nil)
	n1 := f.Bootstrap("n1")
	n1.declareFields()
	token := f.Principal(n1, "app", append(slices.Clone(clientGrant), "--action", "search,delegate")...)
	ward := f.Principal(n1, "ward", append(slices.Clone(clientGrant), "--actor-budget", "1/1h")...)
	var addresses []string
	for _, name := range []string{"n3", "n2"} {
		n := f.Node(name)
		n.editConfig("api: {", "api: { tls: internal,")
		addresses = append(addresses, "https://"+n.Place.Address(API))
	}
	f.Join(n1, "n2", "n3")
	f.AwaitSettled(3, time.Minute)

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n1.Place.Address(API)})
	proxy := httptest.NewTLSServer(http.StripPrefix("/cloakroom", forward))
	t.Cleanup(proxy.Close)
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, sent := r.Header["Authorization"]; sent {
			t.Error("a client without a token has sent the header Authorization")
		}
		r.Header.Set("Authorization", "Bearer "+token)
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(sidecar.Close)
	app := &clientApp{t: t, fleet: f, env: []string{
		"SIDECAR_URL=" + sidecar.URL, "CLOAKROOM_PROGRAM=" + f.Program, "WARD_TOKEN=" + ward,
		"PROXY_URL=" + proxy.URL + "/cloakroom/", fmt.Sprint("FIRST_PID=", f.Node("n3").Process().PID()),
	}}
	proxyCA := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})
	app.configure(token, proxyCA, append(addresses, n1.URL())...)
	return app
}

// declareFields lets the clients find people by name and e-mail address, makes the phone number unique, and adds
// a sealed field.
func (n *Node) declareFields() {
	token := n.fleet.Principal(n, "schema", "--action", "schema-read,schema-write")
	client := n.fleet.Client()
	defer client.CloseIdleConnections()
	schema := strings.NewReplacer(
		`"name":"display_name"`, `"name":"display_name","search":"partial"`,
		`"name":"email"`, `"name":"email","search":"exact"`,
		`"name":"phone"`, `"name":"phone","unique":true`,
		`"fields":[`, `"fields":[{"name":"diagnosis","type":"sealed","purposes":["display"],"max_retention":"8760h"},`,
	).Replace(string(n.sendWithRetry(client, token, "GET", "/v1/schema", "").body))
	if a := n.sendWithRetry(client, token, "PUT", "/v1/schema", schema); a.code != http.StatusOK {
		n.fleet.t.Fatalf("declare fields: %v", a)
	}
}

func (a *clientApp) configure(token string, otherCA []byte, addresses ...string) {
	ca := filepath.Join(a.fleet.Dir, "ca.pem")
	must(a.t, os.WriteFile(ca, append(otherCA, a.fleet.founder.Do("operator", "nodes", "ca")...), 0o600))
	a.env = append(a.env, "PYTHONPATH=site", "CLOAKROOM_ADDR="+strings.Join(addresses, ","),
		"CLOAKROOM_TOKEN="+token, "CLOAKROOM_CACERT="+ca, "PROXY_CACERT="+ca)
}

func (a *clientApp) command(args []string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(a.t.Context(), 4*time.Minute)
	a.t.Cleanup(cancel)
	cmd := a.fleet.console.Command(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = os.Getenv("CLIENTS"), append(os.Environ(), a.env...), defaultTimeout
	return cmd
}

// examples returns the language's runnable code in the files by heading. Each begins with the first block of all.
func (l clientLanguage) examples(t *testing.T, files ...string) map[string]string {
	var page strings.Builder
	for _, file := range files {
		_, runnable := splitGuide(readText(t, file))
		page.WriteString(runnable)
	}
	blocks := regexp.MustCompile("(?s)```" + l.fence + "\n(.*?)```")
	examples, setup := map[string]string{}, ""
	for section := range strings.SplitSeq(page.String(), "\n## ") {
		heading, _, _ := strings.Cut(section, "\n")
		for _, block := range blocks.FindAllStringSubmatch(section, -1) {
			if setup == "" {
				setup = block[1]
			} else {
				examples[heading] += block[1]
			}
		}
	}
	for heading, code := range examples {
		examples[heading] = setup + code
	}
	return examples
}

// example runs code until it prints what its comments show after "→". The examples keep the
// default timeouts, which a stalled machine may exceed.
func (a *clientApp) example(l clientLanguage, heading, code string) {
	var want strings.Builder
	for _, line := range regexp.MustCompile("→ (.*\n)").FindAllStringSubmatch(code, -1) {
		want.WriteString(line[1])
	}
	if want.Len() == 0 {
		a.t.Fatalf("%q has no example that prints something", heading)
	}
	Await(a.t, time.Minute, func() error {
		got, stderr, exit := run(a.command(slices.Concat(l.eval, []string{code})))
		if exit == 0 && got == want.String() {
			return nil
		}
		a.t.Logf("%s: exit code %d, got\n%s%swant\n%s", heading, exit, got, stderr, &want)
		return fmt.Errorf("the example %q fails", heading)
	})
}
