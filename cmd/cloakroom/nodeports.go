package main

import (
	"fmt"
	"net"

	"cloakroom/cmd/cloakroom/nodefile"
)

// doors are the listeners of a node until the node owns them.
type doors struct{ api, operator, browser net.Listener }

func (d *doors) close() {
	for _, l := range []net.Listener{d.api, d.operator, d.browser} {
		if l != nil {
			l.Close() //nolint:errcheck // nobody came in
		}
	}
}

// openDoors opens the ports for services and operators, and looks whether the
// third is free: it opens after the node has joined, and its token is spent then.
func openDoors(f *nodefile.File) (*doors, error) {
	third, err := net.Listen("tcp", f.Cluster.Listen)
	if err != nil {
		return nil, listenError("cluster.listen", err)
	}
	third.Close() //nolint:errcheck // nobody came in
	d := &doors{}
	if d.api, err = net.Listen("tcp", f.API.Listen); err != nil {
		return nil, listenError("api.listen", err)
	}
	if socket := f.OperatorSocket(); socket != "" {
		d.operator, err = listenSocket(socket)
	} else {
		d.operator, err = net.Listen("tcp", f.Operator.Listen)
	}
	if err != nil {
		d.close()
		return nil, listenError("operator.listen", err)
	}
	if f.Browser.Listen != "" {
		if d.browser, err = net.Listen("tcp", f.Browser.Listen); err != nil {
			d.close()
			return nil, listenError("browser.listen", err)
		}
	}
	return d, nil
}

func listenError(key string, err error) error {
	return fmt.Errorf("open %s: %w (another process may be using it: name another address in the configuration file)", key, err)
}
