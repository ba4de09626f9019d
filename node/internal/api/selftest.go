package api

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"time"
)

const selfTestTimeout = time.Minute

// SelfTest checks that a server with this configuration answers, on the direct path and through net/http. The server
// relies on undocumented behaviour of net/http and crypto/tls, which a new version of Go can change.
//
// The connection is in memory, so no firewall or other caller can fail the test. Nothing is audited or counted.
func SelfTest(cfg Config) error {
	client, server := net.Pipe()
	cfg.Listener, cfg.Limits, cfg.Observe, cfg.Counts = &singleListener{cfg.Listener, server}, Limits{}, nil, nil
	cfg.Fixed = func(method, _ string) []byte { // a real resolve would need a principal
		if method == http.MethodPost {
			return []byte(liveReply)
		}
		return nil
	}
	s, err := New(cfg)
	if err != nil {
		return err
	}
	client.SetDeadline(time.Now().Add(selfTestTimeout))
	c := client
	if s.tls != nil {
		s.tls.ClientAuth = tls.NoClientCert
		c = tls.Client(client, &tls.Config{InsecureSkipVerify: true, CurvePreferences: s.tls.CurvePreferences}) // the peer is this process
	}
	_ = s.Serve() // it returns after the only connection was accepted
	err = sendSelfTest(c)
	client.Close()
	s.Abort()
	if err = errors.Join(err, s.Quiesce(context.Background())); err != nil {
		return fmt.Errorf("the API server, built with %s, fails its self-test: %w", runtime.Version(), err)
	}
	return nil
}

func sendSelfTest(c net.Conn) error {
	replies := bufio.NewReader(c)
	for _, request := range []struct{ line, rest string }{
		{"GET /livez", "\r\n"},
		{"POST /v1/resolve", "Authorization: Bearer self-test\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"},
	} {
		if _, err := io.WriteString(c, request.line+" HTTP/1.1\r\nHost: localhost\r\n"+request.rest); err != nil {
			return fmt.Errorf("send %s: %w", request.line, err)
		}
		reply, err := http.ReadResponse(replies, nil)
		if err != nil {
			return fmt.Errorf("%s got no answer: %w", request.line, err)
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		if err != nil || string(body) != liveReply {
			return errors.Join(fmt.Errorf("%s got %s with the body %q", request.line, reply.Status, body), err)
		}
	}
	return nil
}

// singleListener accepts one connection. The embedded listener only gives it an address.
type singleListener struct {
	net.Listener
	conn net.Conn
}

func (l *singleListener) Accept() (c net.Conn, err error) {
	if l.conn == nil {
		return nil, net.ErrClosed
	}
	c, l.conn = l.conn, nil
	return c, nil
}

func (*singleListener) Close() error { return nil }
