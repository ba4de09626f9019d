package client

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/budgetkey"
	"cloakroom/internal/dates"
	"cloakroom/internal/drawn"
	"cloakroom/internal/httpspec"
)

// maxReply bounds an answer. The largest legitimate one is 1000 subjects of
// 64 KiB.
const maxReply = 80 << 20

// Client calls a cluster. It is safe for concurrent use.
type Client struct {
	cfg        Config
	ownTimeout bool                     // the caller has set cfg.Timeout
	transport  *http.Transport          // nil if the caller has set cfg.Transport
	nodes      []endpoint               // one for each address in Config.Addr
	known      atomic.Pointer[ring]     // the same, with each DNS name replaced by its IP addresses
	current    atomic.Pointer[endpoint] // the node that new calls try first
	cache      *cache                   // nil: none
	token      *tokenSource
	writes     ownWrites
	breaker    breaker
	background backgroundReads
	latency    latency
	buffers    sync.Pool       // of *answerBuffer
	closing    context.Context // ends the trials whose pages have left
	endTrials  context.CancelFunc

	refreshed              atomic.Pointer[time.Time] // when route last began a refresh; nil before the first call
	lookingUp, rebalancing task
	warnedOfLevel          atomic.Bool
}

// New checks the configuration and returns a client. It connects only if the client has a
// cache, which follows the stream of changes until Close.
//
// If the token lacks the action "events", the cache cannot work. The client then
// warns through [Config.Logger] and asks the cluster every time. With
// [CacheConfig.Required], New returns an error instead.
func New(cfg Config) (*Client, error) {
	ownTimeout, ownTransport := cfg.Timeout != 0, cfg.Transport != nil
	cfg, bases, err := cfg.withDefaults()
	token, tokenErr := newTokenSource(&cfg)
	if err := errors.Join(err, tokenErr); err != nil {
		return nil, fmt.Errorf("configure client: %w", err)
	}
	c := &Client{cfg: cfg, ownTimeout: ownTimeout, nodes: make([]endpoint, len(bases)), token: token}
	c.buffers.New = func() any { return new(answerBuffer) }
	c.closing, c.endTrials = context.WithCancel(context.Background())
	if !ownTransport {
		c.transport, _ = cfg.Transport.(*http.Transport)
	}
	known := make(ring, len(bases))
	for i, base := range bases {
		c.nodes[i] = endpoint{base: base, transport: cfg.Transport, rank: mathrand.Float64()}
		known[i] = &c.nodes[i]
	}
	c.known.Store(&known)
	c.current.Store(&c.nodes[0])
	if cfg.Cache != nil {
		c.cache = c.startCache(*cfg.Cache)
		if cfg.Cache.Required {
			if err := c.cache.awaitStream(); err != nil {
				c.Close()
				return nil, err
			}
		}
	}
	return c, nil
}

// Close drops the cache and the idle connections, and cancels the requests that go on in the background.
func (c *Client) Close() {
	c.endTrials()
	if c.cache != nil {
		c.cache.close()
	}
	c.rebalancing.stop()
	c.lookingUp.stop()
	for _, e := range *c.known.Load() {
		e.closeIdle()
	}
}

// call describes one API request and how it may be retried.
type call struct {
	verb   string // for errors: "deposit subject"
	method string
	path   string
	query  string
	body   []byte
	upload io.Reader // a body that can be sent only once
	header [][2]string
	repeat bool // the call is idempotent, so a 504 may be retried
	long   bool // the node may check every stored value before it answers

	page bool // a read of up to pageIDs people

	about    []cloakroom.Pseudonym // a read must see this client's writes of these people
	aboutAll bool                  // a read must see all of this client's writes
	changes  *cloakroom.Pseudonym  // the person whom a write names

	begun  time.Time       // set by do
	actor  string          // set by do
	failed *failedAttempts // set by do

	slowWait time.Duration // set by sendRead: how long to wait for a slow node before asking another
	oneRound bool          // set by sendRead: no node is asked twice
	brief    bool          // set by sendRead: a partial refusal is final
	trial    *trial        // set by sendRead: the call is this trial
}

func (c *call) isRead() bool { return c.page || len(c.about) > 0 || c.aboutAll }

// isSmall reports whether the call reads a page or one person.
func (c *call) isSmall() bool { return c.page || len(c.about) == 1 }

// reply is the answer to a call.
type reply struct {
	status int
	header http.Header
	body   []byte
	buffer *answerBuffer // if not nil, it holds body
}

// shortAnswer is the size up to which the answer to a resolve counts as that of a page.
const shortAnswer = 8 << 10

// answerBuffer holds a short answer to a resolve until it is parsed.
type answerBuffer [shortAnswer]byte

// release lets another call use the memory of the answer's body. It wipes the body, because the memory may be kept for long.
func (c *Client) release(answer *reply) {
	if answer.buffer != nil {
		clear(answer.body)
		c.buffers.Put(answer.buffer)
	}
}

// newKey returns a random Idempotency-Key.
func (c *Client) newKey() (string, error) {
	var id cloakroom.Pseudonym
	if _, err := io.ReadFull(c.cfg.Rand, id[:]); err != nil {
		return "", fmt.Errorf("draw idempotency key: %w", err)
	}
	id.SetRandomForm()
	return id.String(), nil
}

// drawnNow returns the context for a call whose key comes from [Client.newKey], and whose pseudonyms are as new. A key
// from the caller's own [Config.Rand] may have been drawn before.
func (c *Client) drawnNow(ctx context.Context) context.Context {
	if c.cfg.Rand != rand.Reader {
		return ctx
	}
	return drawn.At(ctx, time.Now())
}

// send makes one attempt at one node.
func (c *Client) send(ctx context.Context, to *endpoint, call *call) (*reply, error) {
	begun := time.Now()
	limit := c.timeLeft(ctx, call)
	answer, err := c.exchange(ctx, to, call)
	if err != nil && call.failed != nil {
		call.failed.add(err, time.Since(begun), limit)
	}
	return answer, err
}

// exchange sends one request and reads its answer. It uses the transport directly, because
// http.Client would follow redirects and send values and the token to an unconfigured address.
func (c *Client) exchange(ctx context.Context, to *endpoint, call *call) (*reply, error) {
	limit := c.limit(call)
	var inUse sync.WaitGroup // counts request bodies; net/http always closes each
	defer inUse.Wait()
	attempt, cancel := c.withAttemptTimeout(ctx, to, call, limit)
	defer cancel() // runs before the wait, and makes net/http close the bodies
	resp, err := c.open(attempt, to, call, &inUse)
	if err != nil {
		return nil, c.transportError(ctx, to.base, limit, err)
	}
	defer resp.Body.Close()
	answer := &reply{status: resp.StatusCode, header: resp.Header}
	if call.path == "/v1/resolve" && resp.ContentLength >= 0 && resp.ContentLength <= shortAnswer {
		answer.buffer = c.buffers.Get().(*answerBuffer)
		answer.body = answer.buffer[:resp.ContentLength]
		_, err = io.ReadFull(resp.Body, answer.body)
	} else {
		answer.body, err = readReply(resp)
	}
	if err != nil {
		return nil, c.transportError(ctx, to.base, limit, err)
	}
	if resp.StatusCode/100 != 2 {
		return nil, parseProblem(resp.StatusCode, resp.Header, answer.body, time.Now())
	}
	return answer, nil
}

// open sends a request, and repeats it once if the token has changed. That is safe for
// every call: a 401 means that nothing was done.
func (c *Client) open(ctx context.Context, to *endpoint, call *call, inUse *sync.WaitGroup) (*http.Response, error) {
	send := func(token Token) (*http.Response, error) {
		req, err := c.request(ctx, to, call, token, inUse)
		if err != nil {
			return nil, err
		}
		return to.roundTrip(req)
	}
	token, err := c.token.get(ctx, false)
	if err != nil {
		return nil, err
	}
	resp, err := send(token)
	if err != nil || resp.StatusCode != http.StatusUnauthorized || call.upload != nil {
		return resp, err
	}
	if next, err := c.token.get(ctx, true); err == nil && next != token {
		resp.Body.Close()
		return send(next)
	}
	return resp, nil
}

// roundTrip sends req with a new request id, and refuses an answer that echoes a different id.
// It accepts an answer without an id, as the error pages of proxies have none.
func (e *endpoint) roundTrip(req *http.Request) (*http.Response, error) {
	id := rand.Text() // not Config.Rand, which two clients may have seeded alike
	req.Header.Set(httpspec.RequestIDHeader, id)
	var conn net.Conn
	ctx := withGotConn(req.Context(), func(got net.Conn) {
		if b, ok := req.Body.(*body); ok && conn == nil { // on a second connection, net/http may send another body
			b.joinHeader(got)
		}
		conn = got
	})
	resp, err := e.transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		if timedOut(req.Context()) {
			e.closeIdle() // if the machine is unreachable, each idle connection would make another call time out
		}
		return nil, err
	}
	if echo := resp.Header.Get(httpspec.RequestIDHeader); echo != "" && echo != id {
		if conn != nil {
			conn.Close() // closing the body drains it in the background, and the connection is used again
		}
		resp.Body.Close()
		e.closeIdle() // after an answer without a body, this connection is idle already
		return nil, errWrongAnswer
	}
	return resp, nil
}

// timedOut reports whether ctx has reached a deadline, or was cancelled because a time ran out.
func timedOut(ctx context.Context) bool {
	return errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}

func (c *Client) request(ctx context.Context, to *endpoint, call *call, token Token, inUse *sync.WaitGroup) (*http.Request, error) {
	u := *to.base
	u.Path, u.RawQuery = call.path, call.query
	req, err := http.NewRequestWithContext(ctx, call.method, u.String(), nil)
	if err != nil {
		return nil, errBadRequest
	}
	if call.body != nil {
		req.Body = newBody(call, inUse)
		req.ContentLength = int64(len(call.body))
		req.GetBody = func() (io.ReadCloser, error) { return newBody(call, inUse), nil }
		req.Header.Set("Content-Type", "application/json")
	}
	if call.upload != nil {
		req.Body, req.ContentLength = io.NopCloser(call.upload), -1
		req.Header.Set("Content-Type", "application/octet-stream")
	}
	if !token.IsZero() {
		req.Header.Set("Authorization", "Bearer "+token.text)
	}
	if key := budgetkey.From(ctx); key != "" && call.actor != "" {
		req.Header.Set("Cloakroom-Actor-Encoded", url.QueryEscape(call.actor)+budgetkey.Separator+key)
	} else if call.actor != "" {
		req.Header.Set("Cloakroom-Actor", call.actor)
	}
	if c.cfg.Purpose != "" && call.path != "/v1/resolve" { // a resolve has the purpose in its body
		req.Header.Set("Cloakroom-Purpose", c.cfg.Purpose)
	}
	if at, ok := drawn.From(ctx); ok {
		req.Header.Set(drawn.Header, drawn.Format(at))
	}
	for _, h := range call.header {
		if h[1] != "" {
			req.Header.Set(h[0], h[1])
		}
	}
	return req, nil
}

// readReply reads a whole answer, up to maxReply.
func readReply(resp *http.Response) ([]byte, error) {
	if resp.ContentLength > maxReply {
		return nil, errReplyTooLong
	}
	if resp.ContentLength >= 0 {
		body := make([]byte, resp.ContentLength)
		_, err := io.ReadFull(resp.Body, body)
		return body, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReply+1))
	if err == nil && len(body) > maxReply {
		return nil, errReplyTooLong
	}
	return body, err
}

var (
	errBadRequest   = errors.New("the request cannot be built")
	errReplyTooLong = errors.New("the answer is too long")
	errWrongAnswer  = errors.New("the answer belongs to another request")
	errReply        = errors.New("the answer is not what the API promises: is this a Cloakroom server?")
)

// UnreachableError means that no answer came. Nothing is known about what
// the server did.
type UnreachableError struct {
	Host string // as configured
	Err  error  // without the URL
}

// Error names the host and the cause.
func (e *UnreachableError) Error() string { return fmt.Sprintf("no answer from %s: %v", e.Host, e.Err) }

// Unwrap returns the cause.
func (e *UnreachableError) Unwrap() error { return e.Err }

// NothingSent reports whether the request did not get as far as the server.
func (e *UnreachableError) NothingSent() bool {
	var op *net.OpError
	return errors.As(e.Err, &op) && op.Op == "dial" || errors.Is(e.Err, errNoConnection)
}

// transportError wraps err with the host that did not answer, and explains the usual causes.
// The errors of a transport do not contain the URL, which may hold a pseudonym.
func (c *Client) transportError(ctx context.Context, to *url.URL, limit time.Duration, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var authority x509.UnknownAuthorityError
	var pin *FingerprintError
	var record tls.RecordHeaderError
	switch {
	case errors.Is(err, ErrNoToken), errors.Is(err, errBadRequest):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w after %v", err, limit.Round(time.Millisecond))
	case errors.As(err, &pin) && dates.Refused(err) != nil:
		return err
	case errors.As(err, &pin):
		return pin
	case errors.As(err, &authority):
		err = fmt.Errorf("%w (name the cluster's CA certificate)", err)
	case errors.As(err, &record):
		err = errors.New("the server does not speak TLS (use http://)")
	}
	host := to.Host
	if strings.HasPrefix(c.cfg.Addr, "unix:") {
		host = c.cfg.Addr
	}
	return &UnreachableError{Host: host, Err: err}
}
