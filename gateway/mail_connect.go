package gateway

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/textproto"
	"strings"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
)

// upstreamPool limits the connections to the upstream. Sessions share them, so that an idle application holds none.
type upstreamPool struct {
	open chan struct{} // has one item for each connection
	idle chan *smtp.Client
}

// acquire waits for an idle connection, or for room for a new one, in which case the client is nil.
func (p upstreamPool) acquire() (_ *smtp.Client, ok bool) {
	if c := p.takeIdle(); c != nil {
		return c, true
	}
	select {
	case c := <-p.idle:
		return c, true
	case p.open <- struct{}{}:
		return nil, true
	case <-time.After(mailTimeout):
		return nil, false
	}
}

func (p upstreamPool) takeIdle() *smtp.Client {
	select {
	case c := <-p.idle:
		return c
	default:
		return nil
	}
}

// release takes a connection back. It is nil if the caller has closed it.
func (p upstreamPool) release(c *smtp.Client) {
	if c == nil {
		<-p.open
	} else {
		p.idle <- c
	}
}

// connect returns a client that has logged in. By default it greets with the domain of from.
func (u *Upstream) connect(from string) (c *smtp.Client, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), u.timeout)
	defer cancel()
	raw, err := dial(ctx, "tcp", u.Address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(u.Address)
	name := cmp.Or(u.Hello, from[strings.LastIndexByte(from, '@')+1:])
	var conn net.Conn = idleConn{raw, u.timeout}
	config := &tls.Config{ServerName: host}
	switch u.TLS {
	case "off":
	case "implicit":
		conn = tls.Client(conn, config)
	default:
		conn, err = startTLS(conn, config, name)
	}
	if err == nil {
		c, err = greet(conn, name)
	}
	if err == nil && u.Username != "" {
		login := sasl.NewPlainClient("", u.Username, u.password)
		if !c.SupportsAuth(sasl.Plain) && c.SupportsAuth(sasl.Login) {
			login = &loginClient{u.Username, u.password}
		}
		err = c.Auth(login)
	}
	if err != nil {
		_ = raw.Close() // nothing was sent
		return nil, err
	}
	return c, nil
}

// greet sends EHLO. The keywords of the answer have no case (RFC 5321, section 2.4),
// but go-smtp knows them only in capitals.
func greet(conn net.Conn, name string) (*smtp.Client, error) {
	upper := &upperCaseConn{Conn: conn, enabled: true}
	c := smtp.NewClient(upper)
	err := c.Hello(name)
	upper.enabled = false
	return c, err
}

// upperCaseConn reads ASCII letters as capitals while it is enabled.
type upperCaseConn struct {
	net.Conn
	enabled bool
}

func (c *upperCaseConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for i, letter := range b[:n] {
		if c.enabled && 'a' <= letter && letter <= 'z' {
			b[i] -= 'a' - 'A'
		}
	}
	return n, err
}

// startTLS replaces smtp.NewClientStartTLS, which always greets as localhost.
func startTLS(conn net.Conn, config *tls.Config, name string) (net.Conn, error) {
	if err := smtp.NewClient(conn).Hello(name); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, "STARTTLS\r\n"); err != nil {
		return nil, err
	}
	code, text, err := textproto.NewReader(bufio.NewReader(io.LimitReader(conn, 4096))).ReadResponse(0)
	if err != nil {
		return nil, err
	} else if code != 220 {
		return nil, &smtp.SMTPError{Code: code, Message: "to STARTTLS: " + text}
	}
	secure := tls.Client(conn, config)
	return greetedConn{secure, io.MultiReader(strings.NewReader("220 ready\r\n"), secure)}, nil
}

// greetedConn supplies the greeting that a new client waits for. A server sends none after STARTTLS.
type greetedConn struct {
	net.Conn
	in io.Reader
}

func (c greetedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// loginClient is the mechanism LOGIN. It holds the remaining answers, and ignores the prompts, whose wording varies.
type loginClient []string

func (l *loginClient) Start() (string, []byte, error) { return sasl.Login, nil, nil }

func (l *loginClient) Next([]byte) (answer []byte, _ error) {
	if len(*l) == 0 {
		return nil, errors.New("it asks for more than a user name and a password")
	}
	answer, *l = []byte((*l)[0]), (*l)[1:]
	return answer, nil
}
