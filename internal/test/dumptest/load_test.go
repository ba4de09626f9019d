package dumptest

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/people"
)

// storePeople deposits the first people in batches, under their own ids.
func storePeople(t *testing.T, node *devNode, crowd *people.People) {
	t.Helper()
	const batch = 250 // fits the smallest request buffers, 256 KiB
	for from := uint64(0); from < stored; from += batch {
		var body bytes.Buffer
		body.WriteString(`{"subjects":[`)
		for i := range uint64(batch) {
			if i > 0 {
				body.WriteByte(',')
			}
			fmt.Fprintf(&body, `{"id":"%v","fields":%s}`, crowd.ID(from+i), fields(crowd, from+i))
		}
		body.WriteString("]}")
		node.store(t, body.String())
	}
	node.editSchema(t, `"name":"national_id"`, `,"unique":true,"compare":"canonical","search":"partial"`)
	node.editSchema(t, `"name":"email"`, `,"compare":"canonical"`)
	node.editSchema(t, `"fields":[`, `{"name":"passport","type":"text","purposes":["display"],"max_retention":"1y","protection":"slow"},
		{"name":"office","type":"phone","purposes":["display"],"max_retention":"1y","search":"partial","region":"DE"},`)
}

// store deposits a batch. It retries while a shard has no leader, which is safe because the people
// have ids.
func (n *devNode) store(t *testing.T, batch string) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(2 * time.Minute); ; <-tick.C {
		status, err := n.call(t.Context(), http.MethodPost, "/v1/subjects/batch", batch, devToken, nil)
		switch {
		case err == nil && status == http.StatusOK:
			return
		case !errors.Is(err, errUnavailable) || time.Now().After(end):
			t.Fatalf("store people: status %d, %v", status, err)
		}
	}
}

// fields returns the values of one person as the API takes them.
func fields(crowd *people.People, i uint64) string {
	one := crowd.Person(i)
	return fmt.Sprintf(`{"display_name":%q,"email":%q,"phone":%q,"birth_date":%q,"address":%s}`,
		one.DisplayName, one.Email, one.Phone, one.BirthDate, one.Address)
}

// call sends one request; want, if not empty, must be in the answer.
func (n *devNode) call(ctx context.Context, method, path, body, token string, want []byte) (status int, err error) {
	status, _, err = n.exchange(ctx, method, path, body, token, want)
	return status, err
}

// exchange is call, and returns the answer too. headers alternates names and values.
func (n *devNode) exchange(
	ctx context.Context, method, path, body, token string, want []byte, headers ...string,
) (status int, answer []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, n.url()+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for header := range slices.Chunk(headers, 2) {
		req.Header.Set(header[0], header[1])
	}
	if rand.N(2) == 0 {
		req.Header.Set("Pragma", "no-cache") // the node leaves such a read to net/http, and answers the others directly
	}
	resp, err := n.client.Do(req)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errUnavailable, err)
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errUnavailable, err)
	}
	if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusGatewayTimeout {
		return resp.StatusCode, answer, errUnavailable
	}
	for _, sign := range []string{`"unavailable":["`, `/problems/unavailable"`, `/problems/overloaded"`, `/problems/outcome-unknown"`, `/problems/slow-body"`} {
		if bytes.Contains(answer, []byte(sign)) {
			return resp.StatusCode, answer, errUnavailable
		}
	}
	if !bytes.Contains(answer, want) {
		return resp.StatusCode, answer, fmt.Errorf("%s %s: status %d without what was stored", method, path, resp.StatusCode)
	}
	return resp.StatusCode, answer, nil
}

// errUnavailable means that a request was not answered in time. A dump stops the process for many seconds,
// or a minute on a busy machine. Requests then time out or lose their connection, and several nodes
// hold elections.
var errUnavailable = errors.New("no answer in time")

// loadRun is the load on one node. Each worker sends all kinds of requests, including refused and
// malformed ones, because error paths easily leave bodies behind.
type loadRun struct {
	node    *devNode
	crowd   *people.People
	kinds   []kind
	counts  []atomic.Int64 // by kind
	total   atomic.Int64
	late    atomic.Int64  // requests that were not answered in time
	people  atomic.Uint64 // of those deposited so far
	refused atomic.Uint64
	workers sync.WaitGroup
	failed  chan error
}

// kind is one kind of request, with the status it must get; 0: no answer is
// waited for.
type kind struct {
	name   string
	status int
	send   func(l *loadRun, ctx context.Context, n uint64) (int, error)
}

// readKinds are the requests that show values and carry none. A search carries its query.
var readKinds = []kind{
	{"resolve", http.StatusOK, (*loadRun).resolve},
	{"get", http.StatusOK, (*loadRun).get},
	{"masked", http.StatusOK, (*loadRun).masked},
}

// allKinds are all requests.
var allKinds = append(slices.Clone(readKinds), []kind{
	{"deposit", http.StatusCreated, (*loadRun).deposit},
	{"deposit batch", http.StatusOK, (*loadRun).depositBatch},
	{"upsert", http.StatusOK, (*loadRun).upsert},
	{"patch", http.StatusOK, (*loadRun).patch},
	{"put", http.StatusOK, (*loadRun).put},
	{"search", http.StatusOK, (*loadRun).search},
	{"sorted list", http.StatusOK, (*loadRun).sortedList},
	{"arrange", http.StatusOK, (*loadRun).arrange},
	{"unique value", http.StatusOK, (*loadRun).unique},
	{"sign-up", http.StatusOK, (*loadRun).signUp},
	{"broken JSON", http.StatusBadRequest, (*loadRun).brokenJSON},
	{"bad value", http.StatusUnprocessableEntity, (*loadRun).badValue},
	{"unknown caller", http.StatusUnauthorized, (*loadRun).unknownCaller},
	{"half a body", 0, (*loadRun).halfBody},
}...)

func startLoad(ctx context.Context, node *devNode, crowd *people.People, kinds []kind) *loadRun {
	l := &loadRun{node: node, crowd: crowd, kinds: kinds, counts: make([]atomic.Int64, len(kinds)), failed: make(chan error, loadWorkers)}
	for w := range uint64(loadWorkers) {
		l.workers.Go(func() {
			if err := l.work(ctx, w); err != nil && ctx.Err() == nil {
				l.failed <- err
			}
		})
	}
	return l
}

func (l *loadRun) work(ctx context.Context, w uint64) error {
	for n := w; ctx.Err() == nil; n += loadWorkers {
		at := n / loadWorkers % uint64(len(l.kinds))
		kind := l.kinds[at]
		status, err := kind.send(l, ctx, n)
		if errors.Is(err, errUnavailable) {
			l.late.Add(1)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", kind.name, err)
		}
		if status != kind.status {
			return fmt.Errorf("%s: status %d, want %d", kind.name, status, kind.status)
		}
		l.counts[at].Add(1)
		l.total.Add(1)
	}
	return nil
}

// await waits until so many more requests were answered.
func (l *loadRun) await(t *testing.T, more int64) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(5 * time.Minute)
	for from := l.total.Load(); l.total.Load() < from+more; {
		select {
		case err := <-l.failed:
			t.Fatal("load: ", err)
		case <-limit:
			t.Fatalf("%d requests in five minutes", l.total.Load()-from)
		case <-tick.C:
		}
	}
}

// wait waits for the workers after their context has ended.
func (l *loadRun) wait(t *testing.T) map[string]int64 {
	t.Helper()
	l.workers.Wait()
	select {
	case err := <-l.failed:
		t.Fatal("load: ", err)
	default:
	}
	done := map[string]int64{"not in time": l.late.Load()}
	for i, kind := range l.kinds {
		done[kind.name] = l.counts[i].Load()
	}
	return done
}

func (l *loadRun) resolve(ctx context.Context, n uint64) (int, error) { return l.page(ctx, n, "") }
func (l *loadRun) masked(ctx context.Context, n uint64) (int, error) {
	return l.page(ctx, n, `,"form":"masked"`)
}

// page resolves 100 people, three fields each.
func (l *loadRun) page(ctx context.Context, n uint64, form string) (int, error) {
	body := []byte(`{"ids":[`)
	for i := range uint64(100) {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, '"')
		body = l.crowd.ID((n*7919 + i*31) % stored).AppendText(body)
		body = append(body, '"')
	}
	body = append(body, `],"fields":["display_name","email","address"]`+form+`}`...)
	var want []byte
	if form == "" {
		want = l.crowd.Infix(n * 7919 % stored)
	}
	return l.node.call(ctx, http.MethodPost, "/v1/resolve", string(body), devToken, want)
}

func (l *loadRun) get(ctx context.Context, n uint64) (int, error) {
	return l.node.call(ctx, http.MethodGet, "/v1/subjects/"+l.crowd.ID(n%stored).String(), "", devToken, l.crowd.Infix(n%stored))
}

// localNumber is the part of a phone number that all its forms have.
const localNumber = "7391582604"

// search looks for a whole value or a part, in one of the forms. The index may not be ready.
func (l *loadRun) search(ctx context.Context, n uint64) (int, error) {
	infix := l.crowd.Infix(n % stored)
	queries := []string{
		fmt.Sprintf(`{"field":"display_name","contains":%q,"fields":["email"]}`, infix),
		fmt.Sprintf(`{"field":["display_name","national_id"],"contains":"%s, O'%[1]s"}`, infix),
		fmt.Sprintf(`{"field":"email","equals":%q}`, l.crowd.AppendEmail(nil, n%stored)),
		fmt.Sprintf(`{"field":"email","equals":"%s@xn--bcher-kva.%[1]s"}`, infix),
		`{"field":"office","equals":"(030) ` + localNumber + `"}`,
		`{"field":"office","contains":"030/` + localNumber + `"}`,
	}
	query := queries[rand.N(len(queries))]
	return l.node.call(ctx, http.MethodPost, "/v1/search", query, devToken, []byte(`"complete"`))
}

// sortedList asks for two pages of everybody, so that the node makes and opens a cursor. It sends nothing in most turns,
// because a page reads all people, and the other kinds would get too little time.
func (l *loadRun) sortedList(ctx context.Context, n uint64) (int, error) {
	if n/loadWorkers/uint64(len(l.kinds))%16 != n%loadWorkers%16 {
		return http.StatusOK, nil
	}
	const query = `{"field":"display_name","order":"ascending","order_by":["display_name","email"],"locale":"sv"`
	status, answer, err := l.node.exchange(ctx, http.MethodPost, "/v1/search", query+"}", devToken, []byte(`"ids":[`))
	_, cursor, found := strings.Cut(string(answer), `,"cursor":`)
	if err != nil || !found {
		return status, err
	}
	return l.node.call(ctx, http.MethodPost, "/v1/search", query+`,"cursor":`+cursor, devToken, []byte(`"ids":[`))
}

func (l *loadRun) arrange(ctx context.Context, n uint64) (int, error) {
	ids := make([]string, 100)
	for i := range ids {
		ids[i] = l.crowd.ID((n + uint64(i)) % stored).String()
	}
	body := fmt.Sprintf(`{"ids":["%s"],"field":"display_name","contains":%q,"order":"ascending"}`, strings.Join(ids, `","`), l.crowd.Marker())
	return l.node.call(ctx, http.MethodPost, "/v1/arrange", body, devToken, []byte(`"ids":["`))
}

func (l *loadRun) unique(ctx context.Context, n uint64) (int, error) {
	return l.node.call(ctx, http.MethodPatch, "/v1/subjects/"+l.crowd.ID(n%stored).String(),
		fmt.Sprintf(`{"fields":{"national_id":%q,"office":"030 %s"}}`, l.crowd.Infix(n%stored), localNumber), devToken, nil)
}

// signUp deposits two provisional people, of whom the second takes over a unique value. Then it claims both.
// Every second time, the erasure of the first is scheduled meanwhile.
func (l *loadRun) signUp(ctx context.Context, n uint64) (int, error) {
	person, first, second := l.next(1), l.crowd.ID(1<<31+2*n), l.crowd.ID(1<<31+2*n+1)
	body := fmt.Sprintf(`{"provisional":true,"fields":{"display_name":%q,"national_id":"%s %d"}}`, l.crowd.AppendName(nil, person), l.crowd.Infix(person), n)
	for i, id := range []string{first.String(), second.String()} {
		status, err := l.node.call(ctx, http.MethodPut, "/v1/subjects/"+id, body, devToken, []byte(`"version"`))
		if err == nil && n%2 == 0 {
			status, err = l.node.call(ctx, http.MethodPost, "/v1/subjects/"+first.String()+[]string{"/erasure", "/erasure/cancel"}[i], "", devToken, []byte(`"state"`))
		}
		if err != nil {
			return status, err
		}
	}
	return l.node.call(ctx, http.MethodPost, "/v1/subjects/claim", fmt.Sprintf(`{"ids":["%v","%v"]}`, first, second), devToken,
		fmt.Appendf(nil, `{"claimed":["%v"],"value_taken":["%v"]`, second, first))
}

// next returns the number of a person who has not been deposited yet, or repeats the last number.
func (l *loadRun) next(count uint64) uint64 {
	return stored + min(l.people.Add(count), deposited) - count
}

func (l *loadRun) deposit(ctx context.Context, _ uint64) (int, error) {
	return l.node.call(ctx, http.MethodPost, "/v1/subjects", `{"fields":`+fields(l.crowd, l.next(1))+`}`, devToken, []byte(`"version"`))
}

func (l *loadRun) depositBatch(ctx context.Context, _ uint64) (int, error) {
	const batch = 20
	from := l.next(batch)
	var subjects []string
	for i := range uint64(batch) {
		subjects = append(subjects, `{"fields":`+fields(l.crowd, from+i)+`}`)
	}
	return l.node.call(ctx, http.MethodPost, "/v1/subjects/batch", `{"subjects":[`+strings.Join(subjects, ",")+`]}`, devToken, []byte(`"version"`))
}

// upsert deposits a person whose subject at the issuer is their name, which must not remain in memory
// either.
func (l *loadRun) upsert(ctx context.Context, _ uint64) (int, error) {
	person := l.next(1)
	name, err := json.Marshal(string(l.crowd.AppendName(nil, person)))
	if err != nil {
		return 0, err
	}
	status, err := l.node.call(ctx, http.MethodPut, "/v1/subjects/by-source",
		`{"issuer":"https://login.example.org","subject":`+string(name)+`,"fields":`+fields(l.crowd, person)+`}`, devToken, []byte(`"version"`))
	if status == http.StatusCreated { // made now or found
		status = http.StatusOK
	}
	return status, err
}

func (l *loadRun) patch(ctx context.Context, n uint64) (int, error) {
	name, err := json.Marshal(string(l.crowd.AppendName(nil, n%stored)))
	if err != nil {
		return 0, err
	}
	return l.node.call(ctx, http.MethodPatch, "/v1/subjects/"+l.crowd.ID(n%stored).String(),
		`{"fields":{"display_name":`+string(name)+`}}`, devToken, nil)
}

func (l *loadRun) put(ctx context.Context, n uint64) (int, error) {
	return l.node.call(ctx, http.MethodPut, "/v1/subjects/"+l.crowd.ID(n%stored).String(), `{"fields":`+fields(l.crowd, n%stored)+`}`, devToken, nil)
}

// nextRefused returns the number of a person whose deposit will be refused.
func (l *loadRun) nextRefused() uint64 { return firstRefused + l.refused.Add(1)%refusals }

func (l *loadRun) brokenJSON(ctx context.Context, _ uint64) (int, error) {
	return l.node.call(ctx, http.MethodPost, "/v1/subjects", `{"fields":`+fields(l.crowd, l.nextRefused())+`]`, devToken, nil)
}

func (l *loadRun) badValue(ctx context.Context, _ uint64) (int, error) {
	body := fmt.Sprintf(`{"fields":{"display_name":%q,"email":%q}}`, l.crowd.AppendName(nil, l.nextRefused()), l.crowd.AppendName(nil, l.nextRefused()))
	return l.node.call(ctx, http.MethodPost, "/v1/subjects", body, devToken, nil)
}

func (l *loadRun) unknownCaller(ctx context.Context, _ uint64) (int, error) {
	return l.node.call(ctx, http.MethodPost, "/v1/subjects", `{"fields":`+fields(l.crowd, l.nextRefused())+`}`, strangeToken, nil)
}

// halfBody announces a longer body than it sends, and closes the connection.
func (l *loadRun) halfBody(ctx context.Context, _ uint64) (int, error) {
	var conn net.Conn
	var err error
	transport := l.node.client.Transport.(*http.Transport)
	if strings.HasPrefix(l.node.urls[0], "https") {
		conn, err = (&tls.Dialer{Config: transport.TLSClientConfig}).DialContext(ctx, "tcp", l.node.Addr())
	} else {
		conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", l.node.Addr())
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errUnavailable, err)
	}
	defer conn.Close()
	body := `{"fields":` + fields(l.crowd, l.nextRefused())
	_, err = fmt.Fprintf(conn, "POST /v1/subjects HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		l.node.Addr(), devToken, len(body)+100, body)
	if err != nil {
		err = fmt.Errorf("%w: %w", errUnavailable, err)
	}
	return 0, err
}

// storeInRedis sets the names of the first n people.
func storeInRedis(ctx context.Context, addr string, crowd *people.People, n uint64) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	reply := make([]byte, 5)
	for i := range n {
		name := crowd.AppendName(nil, i)
		if _, err := fmt.Fprintf(conn, "*3\r\n$3\r\nSET\r\n$36\r\n%v\r\n$%d\r\n%s\r\n", crowd.ID(i), len(name), name); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, reply); err != nil {
			return err
		}
		if string(reply) != "+OK\r\n" {
			return errors.New("redis refused a name")
		}
	}
	return nil
}

// editSchema inserts text into the schema's JSON, after the first match of anchor.
func (n *devNode) editSchema(t *testing.T, anchor, text string) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, n.url()+"/v1/schema", nil)
	req.Header.Set("Authorization", "Bearer "+devToken)
	resp, err := n.client.Do(req)
	must(t, err)
	defer resp.Body.Close()
	schema, _ := io.ReadAll(resp.Body)
	if _, err := n.call(t.Context(), http.MethodPut, "/v1/schema", strings.Replace(string(schema), anchor, anchor+text, 1), devToken, []byte(`"epoch"`)); err != nil {
		t.Fatal(err)
	}
}

// useSlowField stores the name of a person in the slow field, and reads it.
func (n *devNode) useSlowField(t *testing.T, crowd *people.People) {
	t.Helper()
	n.store(t, fmt.Sprintf(`{"subjects":[{"id":"%v","fields":{"passport":%q}}]}`, crowd.ID(1<<30), crowd.Person(0).DisplayName))
	for end := time.Now().Add(time.Minute); ; {
		status, err := n.call(t.Context(), http.MethodGet, fmt.Sprint("/v1/subjects/", crowd.ID(1<<30)), "", devToken, crowd.Infix(0))
		if err == nil && status == http.StatusOK {
			return
		} else if time.Now().After(end) {
			t.Fatalf("read a slow value: status %d, %v", status, err)
		}
	}
}
