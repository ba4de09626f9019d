package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node/internal/access"
	"cloakroom/securemem"
)

const (
	testToken = "t-0123456789"
	testID    = "0b5d8a3e-8c3f-4a1e-9d7a-0f6f3c1b2a4d"
	// marker is a value that must not remain in any buffer, or appear in a response that did not ask
	// for it.
	marker = "Ada-Lovelace-marker-PII"
)

var testVersion = cloakroom.Version{0xfe, 1, 2, 3, 4, 5, 6, 7}

// fakeService answers everything and remembers the last call.
type fakeService struct {
	refused []string // calls, guarded by mu
	mu      sync.Mutex
	calls   int
	req     Request
	write   WriteRequest // without its Request
	query   Query
	deposit Deposit
	source  Source
	items   []Deposit
	body    []byte

	err      error
	receipt  []byte
	values   map[string]string // field → value, of every subject
	missing  bool
	lost     bool // reports subjects as unavailable
	entered  chan struct{}
	blocked  chan struct{}
	quoted   []byte
	left     time.Duration // time that the last call had left
	fast     bool          // do not record calls
	panicNow bool
	created  bool
	withheld uint64

	name   string                                        // of the caller
	cursor string                                        // of the last stream
	says   chan func(context.Context, *EventReply) error // the events that streams send
	others chan func(context.Context, *EventReply) error // the same for the caller "another"
	closed atomic.Int64                                  // streams
}

// routes leaves out Holders. Package node tests the calls that carry a browser grant.
func (f *fakeService) routes() *Routes {
	return &Routes{
		Reader: f, Search: f.Search, Arrange: f.Arrange, Events: f.Events,
		Writer: f, Claim: f.Claim, Check: f.Check, Sources: f, TieBatch: f.TieBatch,
		Eraser: f, Scheduler: f, Rights: f, BlockSource: f.BlockSource, Duplicates: f.Duplicates,
		MintGrant: f.MintGrant, Schemas: f, LookUpToken: f.LookUpToken, BackupState: f.BackupState,
	}
}

func fakeCaller(name string) *access.Caller { return &access.Caller{Principal: name} }

var theCaller = fakeCaller("tester")

func (f *fakeService) Authenticate(token []byte, _ string) (*access.Caller, error) {
	if string(token) != testToken {
		return nil, cloakroom.ErrUnauthenticated
	}
	if f.name != "" {
		return fakeCaller(f.name), nil
	}
	return theCaller, nil
}

func (*fakeService) OpenGrant(_, _ []byte) (Holder, error) {
	return Holder{}, cloakroom.ErrUnauthenticated
}

// Refused counts the requests that the server refuses.
func (f *fakeService) Refused(_ context.Context, req *Request, call string, why error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused = append(f.refused, call)
	return nil
}

// called records a call. It copies the request, which is valid only during the call.
func (f *fakeService) called(req *Request) error {
	req.recorded = true
	f.mu.Lock()
	f.calls++
	f.req = *req
	f.req.Body = bytes.Clone(req.Body)
	f.req.Index = bytes.Clone(req.Index)
	f.req.Purpose = bytes.Clone(req.Purpose)
	f.mu.Unlock()
	if f.panicNow {
		panic("with " + marker)
	}
	if f.entered != nil {
		f.entered <- struct{}{}
		<-f.blocked
	}
	return f.err
}

// calledToWrite is like called for a write.
func (f *fakeService) calledToWrite(req *WriteRequest) error {
	f.mu.Lock()
	f.write = *req
	f.write.Request = nil
	f.write.IdempotencyKey = bytes.Clone(req.IdempotencyKey)
	f.mu.Unlock()
	return f.called(req.Request)
}

func timeLeft(ctx context.Context) time.Duration {
	at, _ := ctx.Deadline()
	return time.Until(at)
}

func cloneDeposit(d *Deposit) Deposit {
	c := *d
	c.Domain = bytes.Clone(d.Domain)
	c.Fields, c.TTLs = nil, nil
	for _, t := range d.TTLs {
		c.TTLs = append(c.TTLs, FieldTTL{bytes.Clone(t.Name), t.TTL})
	}
	for _, f := range d.Fields {
		c.Fields = append(c.Fields, FieldValue{Name: bytes.Clone(f.Name), Kind: f.Kind, Value: bytes.Clone(f.Value), Raw: bytes.Clone(f.Raw)})
	}
	return c
}

func (f *fakeService) Events(_ context.Context, req *Request, cursor []byte) (EventStream, error) {
	f.mu.Lock()
	f.cursor = string(cursor)
	f.mu.Unlock()
	says := f.says
	if req.Caller.Principal == "another" {
		says = f.others
	}
	return &fakeStream{service: f, says: says}, f.called(req)
}

// fakeStream delivers the events that the test sends, or else a hello and then the end.
type fakeStream struct {
	service *fakeService
	says    chan func(context.Context, *EventReply) error
	begun   bool
}

func (s *fakeStream) Next(ctx context.Context, reply *EventReply) error {
	if !s.begun {
		s.begun = true
		reply.Hello(3 * time.Second)
		return nil
	}
	if s.says == nil {
		return io.EOF
	}
	select {
	case say := <-s.says:
		return say(ctx, reply)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *fakeStream) Close() { s.service.closed.Add(1) }

func (f *fakeService) Deposit(ctx context.Context, req *WriteRequest, d *Deposit) (Deposited, error) {
	f.left = timeLeft(ctx)
	f.deposit = cloneDeposit(d)
	req.ReplyIndex = append(req.ReplyIndex[:0], "opaque-index"...)
	return Deposited{ID: mustID(testID), Version: testVersion, Created: true}, f.calledToWrite(req)
}

func (f *fakeService) DepositBatch(_ context.Context, req *WriteRequest, batch Batch, results []Deposited) error {
	items := batch.Items
	f.items = nil
	for i := range items {
		f.items = append(f.items, cloneDeposit(&items[i]))
		results[i] = Deposited{ID: items[i].ID, Version: testVersion, Created: true}
		if i%2 == 1 {
			results[i].Err = cloakroom.ErrMemoryFull
		}
	}
	return f.calledToWrite(req)
}

func (f *fakeService) Put(_ context.Context, req *WriteRequest, id cloakroom.Pseudonym, d *Deposit) (Deposited, error) {
	f.deposit = cloneDeposit(d)
	return Deposited{ID: id, Version: testVersion, Created: f.created}, f.calledToWrite(req)
}

func (f *fakeService) Upsert(_ context.Context, req *WriteRequest, source *Source, d *Deposit) (Deposited, error) {
	f.deposit = cloneDeposit(d)
	f.source = Source{Issuer: bytes.Clone(source.Issuer), Subject: bytes.Clone(source.Subject)}
	return Deposited{ID: mustID(testID), Version: testVersion, Created: f.created}, f.calledToWrite(req)
}

func (f *fakeService) Patch(_ context.Context, req *WriteRequest, id cloakroom.Pseudonym, d *Deposit) (Deposited, error) {
	f.deposit = cloneDeposit(d)
	return Deposited{ID: id, Version: testVersion}, f.calledToWrite(req)
}

func (f *fakeService) Get(_ context.Context, req *Request, id cloakroom.Pseudonym, q *Query, reply *SubjectReply) error {
	if !f.fast {
		f.query = cloneQuery(q)
		if err := f.called(req); err != nil {
			return err
		}
	}
	reply.Withheld = f.withheld
	reply.Begin(id, testVersion)
	for name, value := range f.values {
		v := append(reply.Scratch(len(value)), value...)
		if err := reply.Value(appendName(f.quoted[:0], []byte(name)), v, false); err != nil {
			return err
		}
	}
	reply.End()
	return nil
}

func cloneQuery(q *Query) Query {
	c := Query{IDs: append([]cloakroom.Pseudonym(nil), q.IDs...), Asked: q.Asked, Form: bytes.Clone(q.Form)}
	for _, name := range q.Fields {
		c.Fields = append(c.Fields, bytes.Clone(name))
	}
	return c
}

func (f *fakeService) Resolve(ctx context.Context, req *Request, q *Query, reply *ResolveReply) error {
	f.left = timeLeft(ctx)
	if f.fast {
		for _, id := range q.IDs {
			reply.Begin(id)
			v := append(reply.Scratch(64), "Ada Byron King Lovelace 25"[:25]...)
			if err := reply.Value(f.quoted, v, false); err != nil {
				return err
			}
			reply.End()
		}
		return nil
	}
	f.query = cloneQuery(q)
	if err := f.called(req); err != nil {
		return err
	}
	reply.Withheld = f.withheld
	for _, id := range q.IDs {
		switch {
		case f.missing:
			reply.Missing(id)
		case f.lost:
			reply.Unavailable(id)
		default:
			reply.Begin(id)
			for _, name := range q.Fields {
				value, ok := f.values[string(name)]
				if !ok {
					continue
				}
				v := append(reply.Scratch(len(value)), value...)
				if err := reply.Value(appendName(nil, name), v, false); err != nil {
					return err
				}
			}
			reply.End()
		}
	}
	return nil
}

func (f *fakeService) Erase(_ context.Context, req *WriteRequest, _ cloakroom.Pseudonym, _ bool) ([]byte, error) {
	return f.receipt, f.calledToWrite(req)
}

func (f *fakeService) FilesReceipt(_ context.Context, req *Request, _ cloakroom.Pseudonym) ([]byte, int, error) {
	return nil, 2, f.called(req)
}

func (f *fakeService) Schema(_ context.Context, req *Request) ([]byte, error) {
	return []byte(`{"epoch":1,"fields":[]}`), f.called(req)
}

func (f *fakeService) PreviewSchema(_ context.Context, req *Request, _ []byte) ([]byte, error) {
	return []byte(`{"fields":[],"estimated":false}`), f.called(req)
}

func (f *fakeService) SetSchema(_ context.Context, req *Request, body []byte) ([]byte, error) {
	f.body = bytes.Clone(body)
	return []byte(`{"epoch":2,"fields":[]}`), f.called(req)
}

func (f *fakeService) LookUpToken(_ context.Context, req *Request) ([]byte, error) {
	return []byte(`{"principal":"app","actions":["read"],"fields":["name"],"require_actor":false}`), f.called(req)
}

func (f *fakeService) BackupState(_ context.Context, req *Request, _ bool) ([]byte, error) {
	return []byte(`{"memory_only":true,"has_backups":true,"saved":7,"restarts":0}`), f.called(req)
}

func (f *fakeService) PublicKeys() ([]byte, error) { return []byte(`{"keys":[]}`), nil }

func (f *fakeService) Status(_ context.Context, req *Request) ([]byte, error) {
	group := `"leading":true,"generation":1,"term":2,"applied":3,"log_bytes":4,"majority":true,"tolerates":0,"role":"leader","members":[],"lag":0`
	return []byte(`{"version":"v1","go":"go1","cluster":"00","ready":true,"recovery":"none","subjects":0,"erased":0,` +
		`"schema_epoch":1,"keyring_version":1,"memory":{},"arena":{},"pool":{},"audit":{},` +
		`"node":"n1","nodes":[],"clock_skew":false,"view_ms":27000,"directory":{` + group + `},"shards":[{"shard":0,` + group + `}],"ledger":0}`), f.called(req)
}

func (f *fakeService) Ready(verbose bool) ([]byte, error) {
	if verbose {
		return []byte(`{"ready":true,"shards":[]}`), f.err
	}
	return nil, f.err
}

func (f *fakeService) Metrics(_ context.Context, req *Request) (http.Handler, error) {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		io.WriteString(w, "cloakroom_up 1\n")
	}), f.called(req)
}

func mustID(text string) cloakroom.Pseudonym {
	id, err := cloakroom.ParsePseudonym([]byte(text))
	if err != nil {
		panic(err)
	}
	return id
}

func randomIDs(n int) []cloakroom.Pseudonym {
	ids := make([]cloakroom.Pseudonym, n)
	for i := range ids {
		rand.Read(ids[i][:])
		ids[i].SetRandomForm()
	}
	return ids
}

var openMemory = sync.OnceValues(func() (*securemem.Memory, error) {
	return securemem.Open(securemem.Config{Lock: securemem.LockOff, Logger: slog.New(slog.DiscardHandler)})
})

func testPool(t testing.TB) *securemem.Pool {
	t.Helper()
	memory, err := openMemory()
	if err != nil {
		t.Fatal(err)
	}
	return memory.Pool()
}

// testServer is a server under test on a real socket.
type testServer struct {
	t       testing.TB
	server  *Server
	service *fakeService
	addr    string
	log     *bytes.Buffer
	client  *tls.Config
	handled atomic.Int64 // requests that net/http has served

	mu    sync.Mutex
	conns []*conn // all that were accepted
	stop  func()
}

// startServer starts a server. change may alter its configuration.
func startServer(t testing.TB, service *fakeService, change ...func(*Config)) *testServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &testServer{t: t, service: service, addr: l.Addr().String(), log: new(bytes.Buffer)}
	cfg := Config{Callers: service, Monitor: service, Routes: service.routes(), Pool: testPool(t), Listener: l,
		ExchangeCode: func(context.Context, RequestID, []byte, string) (string, error) { return "renderer", nil },
		Logger:       slog.New(slog.NewTextHandler(f.log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	for _, c := range change {
		c(&cfg)
	}
	f.server, err = New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	f.server.direct = !strings.HasPrefix(t.Name(), "TestServerTestsAlsoPassWithTheDirectPathDisabled/")
	f.server.http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.handled.Add(1)
		f.server.ServeHTTP(w, r)
	})
	connContext := f.server.http.ConnContext
	f.server.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		f.mu.Lock()
		f.conns = append(f.conns, baseConn(c))
		f.mu.Unlock()
		return connContext(ctx, c)
	}
	done := make(chan error, 1)
	go func() { done <- f.server.Serve() }()
	f.stop = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := f.server.Close(ctx); err != nil {
			t.Errorf("Close: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
		// Another server of the same test may still be answering its last request.
		waitFor(t, "all guarded memory to be given back", func() bool { return cfg.Pool.Stats().InUse == 0 })
	})
	t.Cleanup(f.stop)
	return f
}

// waitTimeout is long enough for a busy machine.
const waitTimeout = time.Minute

// waitFor waits for a condition, and fails the test after waitTimeout.
func waitFor(t testing.TB, what string, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(waitTimeout); !condition(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("waited %v for: %s", waitTimeout, what)
		}
	}
}

// dial opens a connection whose reads fail after waitTimeout.
func (f *testServer) dial() net.Conn {
	f.t.Helper()
	c, err := net.Dial("tcp", f.addr)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(waitTimeout))
	if f.client != nil {
		return tls.Client(c, f.client)
	}
	return c
}

// testResponse is an HTTP response with its body read.
type testResponse struct {
	status int
	header http.Header
	body   string
	close  bool
}

func readTestResponse(t testing.TB, r *bufio.Reader, method string) testResponse {
	t.Helper()
	resp, err := http.ReadResponse(r, &http.Request{Method: method})
	if err != nil {
		t.Fatalf("read response: %v", err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("read response body: %v", err)
	}
	return testResponse{resp.StatusCode, resp.Header, string(body), resp.Close}
}

// raw sends text on a connection of its own and reads one answer.
func (f *testServer) raw(text string) testResponse {
	f.t.Helper()
	c := f.dial()
	if _, err := io.WriteString(c, text); err != nil {
		f.t.Fatal(err)
	}
	method, _, _ := strings.Cut(text, " ")
	return readTestResponse(f.t, bufio.NewReader(c), method)
}

// request returns the text of a request with a token and a content type. headers are extra lines of
// the form "Name: value".
func request(method, path, body string, headers ...string) string {
	var b strings.Builder
	b.WriteString(method + " " + path + " HTTP/1.1\r\nHost: test\r\n")
	has := func(name string) bool {
		for _, h := range headers {
			if strings.HasPrefix(h, name+":") {
				return true
			}
		}
		return false
	}
	if !has("Authorization") {
		b.WriteString("Authorization: Bearer " + testToken + "\r\n")
	}
	if body != "" && !has("Content-Type") {
		b.WriteString("Content-Type: application/json\r\n")
	}
	if body != "" && !has("Transfer-Encoding") && !has("Content-Length") {
		b.WriteString("Content-Length: " + itoa(len(body)) + "\r\n")
	}
	for _, h := range headers {
		if !strings.HasSuffix(h, ":") {
			b.WriteString(h + "\r\n")
		}
	}
	b.WriteString("\r\n" + body)
	return b.String()
}

func itoa(n int) string { return string(appendInt(nil, n)) }

// do sends one request.
func (f *testServer) do(method, path, body string, headers ...string) testResponse {
	f.t.Helper()
	return f.raw(request(method, path, body, headers...))
}

// testTLS creates a certificate for 127.0.0.1, and a client configuration that trusts it.
func testTLS(t testing.TB) (server, client *tls.Config) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	server = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	return server, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
}

// startTLS starts a server with TLS.
func startTLS(t testing.TB, service *fakeService, change ...func(*Config)) *testServer {
	server, client := testTLS(t)
	f := startServer(t, service, append(change, func(c *Config) { c.TLS = server })...)
	f.client = client
	return f
}

func (*fakeService) MintGrant(context.Context, *Request, *GrantRequest) (Granted, error) {
	id, err := cloakroom.ParsePseudonym([]byte(testID))
	return Granted{Grant: []byte("grant"), Expires: time.Unix(1_800_000_000, 0), ID: id}, err
}

// resolveBody is a resolve of the ids.
func resolveBody(ids []cloakroom.Pseudonym, fields string) string {
	var b strings.Builder
	b.WriteString(`{"ids":[`)
	for i, id := range ids {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(`"` + id.String() + `"`)
	}
	b.WriteString(`],"fields":[` + fields + `]}`)
	return b.String()
}

// appendName appends name as a quoted member name with its colon, which is the form that Value takes.
func appendName(dst, name []byte) []byte {
	return append(appendQuoted(dst, name), ':')
}
