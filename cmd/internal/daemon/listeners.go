package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"net"

	"cloakroom/internal/nodefile"
)

// nodeListeners holds a node's listeners until they are passed to the node.
type nodeListeners struct{ api, operator, browser net.Listener }

func (ls *nodeListeners) close() {
	for _, l := range []net.Listener{ls.api, ls.operator, ls.browser} {
		if l != nil {
			l.Close()
		}
	}
}

// openListeners opens the API, operator and browser ports. It also checks that the cluster port is
// free, because the node opens that port only after it has spent its join token.
func openListeners(f *nodefile.File) (*nodeListeners, error) {
	third, err := net.Listen("tcp", f.Cluster.Listen)
	if err != nil {
		return nil, listenError("cluster.listen", err)
	}
	third.Close()
	ls := &nodeListeners{}
	if ls.api, err = net.Listen("tcp", f.API.Listen); err != nil {
		return nil, listenError("api.listen", err)
	}
	if socket := f.OperatorSocket(); socket != "" {
		ls.operator, err = ListenSocket(socket)
	} else {
		ls.operator, err = net.Listen("tcp", f.Operator.Listen)
	}
	if err != nil {
		ls.close()
		return nil, listenError("operator.listen", err)
	}
	if f.Browser.Listen != "" {
		if ls.browser, err = net.Listen("tcp", f.Browser.Listen); err != nil {
			ls.close()
			return nil, listenError("browser.listen", err)
		}
	}
	return ls, nil
}

// CheckPorts returns an error if a node with that configuration could not open its ports now.
func CheckPorts(f *nodefile.File) error {
	listeners, err := openListeners(f)
	if err == nil {
		listeners.close()
	}
	return err
}

func listenError(key string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("open %s: %w (a port below 1024 needs the capability CAP_NET_BIND_SERVICE, and a socket needs a writable folder)", key, err)
	}
	return fmt.Errorf("open %s: %w (another process may be using it: name another address in the configuration file)", key, err)
}
