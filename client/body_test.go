package client_test

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"

	"cloakroom/client"
	"cloakroom/client/clienttest"
)

type countedConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// The client used to send the header and the body separately, so the node had to wake up twice.
func TestAResolveLeavesInOneWrite(t *testing.T) {
	var writes, requests atomic.Int64
	transport := &http.Transport{
		Proxy: func(*http.Request) (*url.URL, error) { requests.Add(1); return nil, nil },
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, addr)
			return countedConn{c, &writes}, err
		},
	}
	defer transport.CloseIdleConnections()
	token, _ := client.NewToken([]byte(clienttest.Token))
	c, err := client.New(client.Config{Addr: clienttest.Start(t).URL, Token: token, Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.ResolveText(t.Context(), []string{"0b5d8a3e-8c3f-4a1e-9d7a-0f6f3c1b2a4d"}, client.Query{Fields: []string{"display_name"}})
	if err != nil || writes.Load() > requests.Load() {
		t.Errorf("%d writes for %d requests, %v", writes.Load(), requests.Load(), err)
	}
}
