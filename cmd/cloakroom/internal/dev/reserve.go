package dev

import (
	"context"
	"net"
	"strings"
)

// reservePort replaces port 0 in addr by a free port, and keeps the system from giving that port to
// another program while its node is dead. Any other address is returned as it is.
//
// The reservation is an accepted connection, which stays open until the cluster closes. Unlike a
// listener, it lets the node listen on the port, and lets callers be refused while the node does not.
func (c *cluster) reservePort(ctx context.Context, addr string) (string, error) {
	if !strings.HasSuffix(addr, ":0") {
		return addr, nil
	}
	listener, err := listen(ctx, addr, 0)
	if err != nil {
		return "", err
	}
	defer listener.Close()
	addr = listener.Addr().String()
	dialed, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	c.reservations = append(c.reservations, dialed)
	accepted, err := listener.Accept()
	if err != nil {
		return "", err
	}
	c.reservations = append(c.reservations, accepted)
	return addr, nil
}

// reservePorts reserves the ports of every node that can be killed and restarted.
func (c *cluster) reservePorts(ctx context.Context) (err error) {
	if c.port != nil {
		return nil
	}
	for _, s := range c.slots {
		if s.listen, err = c.reservePort(ctx, s.listen); err != nil {
			return err
		}
		if s.cluster, err = c.reservePort(ctx, s.cluster); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) releasePorts() {
	for _, conn := range c.reservations {
		conn.Close()
	}
}
