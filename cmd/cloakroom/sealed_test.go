package main

import (
	"bytes"
	"encoding/json"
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
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/sealed"
)

const protectedSchema = `fields:
  - {name: display_name, type: text, purposes: [care], max_retention: 1y, search: exact}
  - {name: diagnosis, type: sealed, purposes: [care], max_retention: 1y, max_bytes: 400, retention_from: last_write}
  - {name: notes, type: sealed, purposes: [research], max_retention: 1y}
  - {name: national_id, type: text, purposes: [care], max_retention: 1y, protection: slow, kdf: {memory_mib: 8, passes: 1}}
  - {name: passport, type: text, purposes: [care], max_retention: 1y, protection: slow, kdf: {memory_mib: 8, passes: 1}}
`

// protectedNode is a node with sealed and slow fields, and one reader's keys in the files reader.key and reader.pub.
type protectedNode struct {
	t           *testing.T
	url, folder string
	key         *sealed.PrivateKey
	raw         *client.Client // it has no keys
}

func startProtected(t *testing.T) *protectedNode {
	t.Parallel()
	n := &protectedNode{t: t, folder: t.TempDir(), key: got(sealed.GenerateKey())}
	n.write("reader.key", string(n.key.PEM()))
	n.write("reader.pub", string(n.key.Public().PEM()))
	var stop func()
	n.url, stop = startDev(t, "--token-file", n.write("token", clusterToken), "--schema", n.write("schema.yaml", protectedSchema), "--domain", "shop")
	t.Cleanup(stop)
	n.raw = n.client(func(cfg *client.Config) { cfg.Sealed, cfg.PrivateKeys = nil, nil })
	return n
}

func got[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (n *protectedNode) write(name, text string) (path string) {
	path = filepath.Join(n.folder, name)
	must(n.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// client returns a client that seals and opens, unless change says otherwise.
func (n *protectedNode) client(change func(*client.Config)) *client.Client {
	field := client.SealedField{Readers: []*sealed.PublicKey{n.key.Public()}}
	cfg := client.Config{
		Addr:        n.url,
		Token:       got(client.NewToken([]byte(clusterToken))),
		Sealed:      map[string]client.SealedField{"diagnosis": field, "notes": field},
		PrivateKeys: []*sealed.PrivateKey{n.key},
	}
	if change != nil {
		change(&cfg)
	}
	c := got(client.New(cfg))
	n.t.Cleanup(c.Close)
	return c
}

// proxy returns an address that passes each request to handle, with a function that forwards it to the node.
func (n *protectedNode) proxy(handle func(w http.ResponseWriter, r *http.Request, body string, forward http.Handler)) string {
	forward := httputil.NewSingleHostReverseProxy(got(url.Parse(n.url)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		handle(w, r, string(body), forward)
	}))
	n.t.Cleanup(server.Close)
	return server.URL
}

// run runs a command, in which @ stands for the folder, and checks its exit code.
func (n *protectedNode) run(addr string, want int, command string) (stdout, stderr string) {
	n.t.Helper()
	args := strings.Fields(command + " --token-file @token --addr " + addr)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "@", n.folder+"/")
	}
	code, stdout, stderr := runInProcess("", args...)
	if code != want {
		n.t.Fatalf("%s: exit code %d, want %d\n%s%s", command, code, want, stdout, stderr)
	}
	return stdout, stderr
}

func patient(diagnosis string) client.Subject {
	return client.Subject{Fields: client.Fields{"display_name": client.Text("Ada"), "diagnosis": client.Text(diagnosis)}}
}

var byDiagnosis = client.Query{Fields: []string{"display_name", "diagnosis"}}

func TestGoClientSealsEveryWriteAndOpensEveryRead(t *testing.T) {
	n, ctx := startProtected(t), t.Context()
	addr := n.proxy(func(w http.ResponseWriter, r *http.Request, body string, forward http.Handler) {
		if strings.Contains(body, "secret flu") {
			t.Errorf("%s %s has a value in clear", r.Method, r.URL.Path)
		}
		forward.ServeHTTP(w, r)
	})
	c := n.client(func(cfg *client.Config) { cfg.Addr = addr })
	cached := n.client(func(cfg *client.Config) { cfg.Cache = &client.CacheConfig{Required: true} })
	s := patient("secret flu")
	own, login := s, s
	own.ID, login.SealContext = got(c.Deposit(ctx, named("Bo"))).ID, "login-17"
	source := client.Source{Issuer: "idp", Subject: "17"}
	ids := []cloakroom.Pseudonym{
		got(c.Deposit(ctx, s)).ID,
		got(c.DepositBatch(ctx, []client.Subject{named("Cy"), s}))[1].ID,
		got(c.Put(ctx, own)).ID,
		got(c.Patch(ctx, got(c.Deposit(ctx, named("Di"))).ID, "", s.Fields)).ID,
		got(c.Upsert(ctx, source, login)).ID,
		got(c.FindOrCreate(ctx, client.Source{Issuer: "idp", Subject: "18"}, login)).ID,
	}
	q := byDiagnosis
	q.SealContext = func(id cloakroom.Pseudonym) string {
		return map[cloakroom.Pseudonym]string{ids[4]: "login-17", ids[5]: "login-17"}[id]
	}
	hits := got(c.Search(ctx, client.Search{Field: "display_name", Equals: "Ada", Fields: q.Fields, SealContext: q.SealContext}))
	for i, id := range ids {
		for j, fields := range []client.Fields{
			got(c.Get(ctx, id, q)).Fields, got(c.ReportWith(ctx, id, q)).Fields, hits.Subjects[id],
			got(cached.Resolve(ctx, ids, q)).Subjects[id], got(cached.ResolveText(ctx, []string{strings.ToUpper(id.String())}, q)).Subjects[strings.ToUpper(id.String())],
		} {
			if v := fields["diagnosis"]; v.Text() != "secret flu" {
				t.Errorf("write %d, read %d: %s", i, j, v.Text())
			}
		}
	}

	login.Domain = "shop"
	secondary := got(c.FindOrCreate(ctx, source, login)).ID
	if err := got(c.Get(ctx, secondary, byDiagnosis)).Fields["diagnosis"].Err(); !errors.Is(err, sealed.ErrMismatch) || !strings.Contains(err.Error(), "another domain") {
		t.Errorf("another domain without the context: %v", err)
	}
	got(c.Patch(ctx, ids[0], "", client.Fields{"diagnosis": client.Null()}))
	if fields := got(c.Get(ctx, ids[0], byDiagnosis)).Fields; len(fields) != 1 {
		t.Errorf("after a null: %v", fields)
	}
	q.Form = "masked"
	if v := got(c.Resolve(ctx, ids, q)).Subjects[ids[1]]["diagnosis"]; v.Text() != "***" {
		t.Errorf("masked: %s", v.Text())
	}
	if _, err := c.Deposit(ctx, patient(strings.Repeat("x", 300))); !errors.Is(err, cloakroom.ErrSchema) || !strings.Contains(err.Error(), "diagnosis") {
		t.Errorf("too large: %v", err)
	}
}

func TestGoClientRefusesMisuseOfSealedFieldsBeforeSending(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Error("sent to", r.URL.Path) }))
	defer server.Close()
	readers := []*sealed.PublicKey{got(sealed.GenerateKey()).Public()}
	c := got(client.New(client.Config{Addr: server.URL, Sealed: map[string]client.SealedField{"diagnosis": {Readers: readers}, "notes": {}}}))
	defer c.Close()
	ctx, keyed, source := t.Context(), patient("flu"), client.Source{Issuer: "idp", Subject: "17"}
	keyed.IdempotencyKey = "signup-17"
	failure := func(_ any, err error) error { return err }
	for want, err := range map[string]error{
		"readers":      failure(c.Deposit(ctx, client.Subject{Fields: client.Fields{"notes": client.Text("flu")}})),
		"is not text":  failure(c.Deposit(ctx, client.Subject{Fields: client.Fields{"diagnosis": client.JSON([]byte(`"flu"`))}})),
		"random UUID":  failure(c.Deposit(ctx, keyed)),
		"a context":    failure(c.Upsert(ctx, source, patient("flu"))),
		"a login":      failure(c.FindOrCreate(ctx, source, patient("flu"))),
		"search":       failure(c.Search(ctx, client.Search{Field: "diagnosis", Equals: "flu"})),
		"node cannot":  failure(c.Search(ctx, client.Search{In: []string{"display_name", "diagnosis"}, Contains: "flu"})),
		"sort":         failure(c.Arrange(ctx, nil, client.Arrangement{Field: "diagnosis", Contains: "flu"})),
		"DepositBatch": c.DepositBatchJSON(ctx, "k", []byte(`{"subjects":[{"fields":{"diagnosis":"flu"}}]}`), 1, nil),
	} {
		if !errors.Is(err, cloakroom.ErrMalformed) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "flu") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestASealedDepositIsRepeatedWithoutASecondPerson(t *testing.T) {
	n, ctx := startProtected(t), t.Context()
	var calls atomic.Int64
	addr := n.proxy(func(w http.ResponseWriter, r *http.Request, _ string, forward http.Handler) {
		if calls.Add(1) > 1 {
			forward.ServeHTTP(w, r)
			return
		}
		forward.ServeHTTP(httptest.NewRecorder(), r) // the first answer is lost
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	c, s := n.client(func(cfg *client.Config) { cfg.Addr = addr }), patient("flu")
	s.IdempotencyKey = "63b6f3a2-9c1e-4d57-8a40-2f7e5b1c9d08"
	first := got(c.Deposit(ctx, s))
	got(c.Patch(ctx, first.ID, first.Version, patient("cold").Fields))
	if again := got(c.Deposit(ctx, s)); again.ID != first.ID || again.Created || first.ID.String() != "0ea4a9ed-ef3c-4c7b-b5e1-918bf7962452" {
		t.Errorf("first %s, then %s, created %v", first.ID, again.ID, again.Created)
	}
	hits := got(c.Search(ctx, client.Search{Field: "display_name", Equals: "Ada", Fields: byDiagnosis.Fields}))
	if len(hits.IDs) != 1 || hits.Subjects[first.ID]["diagnosis"].Text() != "cold" {
		t.Errorf("got %d people, and %s", len(hits.IDs), hits.Subjects[first.ID]["diagnosis"].Text())
	}
}

func TestASealedValueThatFailsToOpenLeavesOtherValuesReadable(t *testing.T) {
	n, ctx := startProtected(t), t.Context()
	// Only an older release stores a malformed value, so the proxy puts those in the place of well-formed ones.
	var malformed []string
	addr := n.proxy(func(w http.ResponseWriter, r *http.Request, _ string, forward http.Handler) {
		answer := httptest.NewRecorder()
		forward.ServeHTTP(answer, r)
		maps.Copy(w.Header(), answer.Header())
		w.Header().Del("Content-Length")
		w.WriteHeader(answer.Code)
		strings.NewReplacer(malformed...).WriteString(w, answer.Body.String())
	})
	c := n.client(nil)
	good := got(c.Deposit(ctx, patient("flu"))).ID
	seal := func(key *sealed.PrivateKey, label string, id cloakroom.Pseudonym) string {
		return got(sealed.Seal([]*sealed.PublicKey{key.Public()}, label, id.String(), "flu"))
	}
	ids, causes := []cloakroom.Pseudonym{good}, []error{nil, sealed.ErrDamaged, sealed.ErrFormat, sealed.ErrOtherReader, sealed.ErrMismatch, sealed.ErrMismatch}
	list := good.String() + "\n"
	for i := range 5 {
		id := got(c.Deposit(ctx, named("Bo"))).ID
		text := []string{
			seal(n.key, "diagnosis", id)[:120], strings.Repeat("B", 168), seal(got(sealed.GenerateKey()), "diagnosis", id),
			seal(n.key, "diagnosis", good), seal(n.key, "notes", id),
		}[i]
		if !sealed.Valid(text) {
			stored := seal(n.key, "diagnosis", id)
			malformed = append(malformed, stored, text)
			text = stored
		}
		got(n.raw.Patch(ctx, id, "", client.Fields{"diagnosis": client.Text(text)}))
		ids, list = append(ids, id), list+id.String()+"\n"
	}
	n.write("list", list)
	c = n.client(func(cfg *client.Config) { cfg.Addr = addr })
	page := got(c.Resolve(ctx, ids, client.Query{Fields: byDiagnosis.Fields, Level: cloakroom.Linearizable}))
	stdout, stderr := n.run(addr, 1, "export @list --format ndjson --private-key diagnosis=@reader.key")
	for i, id := range ids {
		v := page.Subjects[id]["diagnosis"]
		if !errors.Is(v.Err(), causes[i]) || v.IsText() != (i == 0) || page.Subjects[id]["display_name"].Text() == "" {
			t.Errorf("person %d: %s", i, v.Text())
		}
		if i > 0 && !strings.Contains(stderr, id.String()+": open field diagnosis: "+causes[i].Error()) {
			t.Errorf("export does not report person %d:\n%s", i, stderr)
		}
	}
	if strings.Count(stdout, `"display_name"`) != 6 || strings.Count(stdout, `"diagnosis":{"error"`) != 5 || !strings.Contains(stdout, `"diagnosis":"flu"`) {
		t.Errorf("export:\n%s", stdout)
	}
	if _, err := c.Patch(ctx, ids[1], "", page.Subjects[ids[1]]); !errors.Is(err, cloakroom.ErrMalformed) {
		t.Errorf("a failed value is written back: %v", err)
	}
}

func TestResealKeepsExpiriesAndOtherWrites(t *testing.T) {
	n, ctx := startProtected(t), t.Context()
	c, brief := n.client(nil), patient("flu")
	brief.TTL, brief.Fields["notes"] = time.Hour, client.Text("rest")
	ada, bo := got(c.Deposit(ctx, patient("flu"))).ID, got(c.Deposit(ctx, patient("flu"))).ID
	// A ttl in a PATCH leaves the subject's own expiry alone, so that expiry cannot limit the next write.
	got(c.Change(ctx, ada, client.Change{Fields: brief.Fields, TTL: brief.TTL}))
	before := got(c.Report(ctx, ada, "")).About
	var once sync.Once
	addr := n.proxy(func(w http.ResponseWriter, r *http.Request, _ string, forward http.Handler) {
		if r.Method == http.MethodPatch && strings.HasSuffix(r.URL.Path, bo.String()) {
			once.Do(func() { got(c.Patch(ctx, bo, "", patient("cold").Fields)) })
		}
		forward.ServeHTTP(w, r)
	})
	n.write("list", ada.String()+"\n"+bo.String())
	n.run(addr, 0, "sealed keygen @new")
	_, stderr := n.run(addr, 1, "sealed reseal @list --purpose care --private-key diagnosis,notes=@reader.key --public-key diagnosis,notes=@new.pub")
	if !strings.Contains(stderr, "notes") {
		t.Errorf("a field outside the purpose: %s", stderr)
	}
	n.run(addr, 0, "sealed reseal @list --private-key diagnosis,notes=@reader.key --public-key diagnosis,notes=@new.pub")
	for name, about := range got(c.Report(ctx, ada, "")).About {
		if earlier := before[name].Expires.Sub(about.Expires); earlier < 0 || earlier > time.Minute {
			t.Errorf("%s expires %v earlier", name, earlier)
		}
	}
	if stdout, _ := n.run(addr, 0, "get "+bo.String()+" --private-key diagnosis=@new.key"); !strings.Contains(stdout, "cold") {
		t.Errorf("the concurrent write is lost:\n%s", stdout)
	}
	n.run(addr, 0, "sealed reseal @list --private-key diagnosis=@new.key --public-key diagnosis=@reader.pub --restart-retention")
	if left := time.Until(got(c.Report(ctx, ada, "")).About["diagnosis"].Expires); left < 24*time.Hour {
		t.Errorf("with --restart-retention %v are left", left)
	}
}

func TestSlowFieldsAreSpreadInSmallCalls(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it derives hundreds of keys with Argon2id")
	}
	n := startProtected(t)
	var running, calls [2]atomic.Int64
	var oneNode sync.Mutex // both addresses lead to one queue, which takes only half of the calls
	var noSchema, full atomic.Bool
	var addrs []string
	for i := range 2 {
		addrs = append(addrs, n.proxy(func(w http.ResponseWriter, r *http.Request, body string, forward http.Handler) {
			var call struct{ IDs, Subjects []json.RawMessage }
			_ = json.Unmarshal([]byte(body), &call) // other requests have no people
			switch people := len(call.IDs) + len(call.Subjects); {
			case r.URL.Path == "/v1/schema" && noSchema.Load():
				w.WriteHeader(http.StatusForbidden)
				return
			case !strings.Contains(body, "passport"):
			case full.Swap(false):
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprint(w, `{"type":"/problems/overloaded","detail":"too many slow values are waiting at this node"}`)
				return
			case people > 8 && !noSchema.Load():
				t.Errorf("a call has %d people with two slow fields", people)
			case people <= 8:
				calls[i].Add(1)
				if running[i].Add(1) > 2 {
					t.Error("more than two calls wait at a node")
				}
				oneNode.Lock()
				defer oneNode.Unlock()
				running[i].Add(-1)
			}
			forward.ServeHTTP(w, r)
		}))
	}
	both, rows := strings.Join(addrs, ","), "no,display_name,national_id,passport\n"
	for i := range 42 {
		rows += fmt.Sprintf("%d,Ada,N%[1]d,P%[1]d\n", i)
	}
	n.write("people.csv", rows)
	spread := func(command string) (stdout string) {
		t.Helper()
		// After half of the timeout, the client also sends a call to the other node. A busy machine reaches that with the default.
		stdout, stderr := n.run(both, 0, command+" --timeout 1h")
		if a, b := calls[0].Swap(0), calls[1].Swap(0); a < 2 || b < 2 || !strings.Contains(stderr, " of 42 ") {
			t.Errorf("%s: %d and %d calls, and this progress:\n%s", command, a, b, stderr)
		}
		return stdout
	}
	full.Store(true)
	spread("import @people.csv --key no --out @map.csv")
	if _, stderr := n.run(both, 0, "import @people.csv --key no --out @map.csv"); !strings.Contains(stderr, "42 skipped") {
		t.Error(stderr)
	}
	full.Store(true)
	exported := spread("export @map.csv --field national_id,passport")
	noSchema.Store(true)
	if again := spread("export @map.csv --field national_id,passport"); again != exported || strings.Count(exported, ",P") != 42 {
		t.Errorf("with the schema:\n%s\nwithout:\n%s", exported, again)
	}
	var ids string
	for _, line := range strings.Fields(exported)[1:] {
		ids += " " + strings.Split(line, ",")[1]
	}
	resolved := spread("resolve --field national_id,passport" + ids)
	found, _ := n.run(n.url, 0, "search display_name --equals Ada --field national_id")
	if strings.Count(resolved, " P") != 42 || strings.Count(found, " N") != 20 {
		t.Errorf("resolve:\n%s\nsearch:\n%s", resolved, found)
	}
}
