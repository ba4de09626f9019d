// Package ports finds addresses for servers that have to be told where to
// listen, for tests and benchmarks.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// The range ends below 32768, where Linux's ephemeral ports begin (ip(7)). Another process often
// takes an ephemeral port before the server that should use it has started.
const lowest, highest = 12000, 32000

// taken holds this process's reservations until it exits. A server may begin to listen long
// after its address was chosen, and other tests look for addresses meanwhile.
var taken struct {
	sync.Mutex
	names []net.Listener
}

// take reserves a port for this process, and returns false if it is reserved already. A
// reservation is an abstract Unix socket (unix(7)), so it needs no file and ends with its process.
func take(port int) bool {
	name, err := net.Listen("unix", "@cloakroom-port-"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	taken.Lock()
	defer taken.Unlock()
	taken.names = append(taken.names, name)
	return true
}

// Free returns n loopback addresses with consecutive ports that are neither in use nor reserved.
func Free(n int) ([]string, error) {
	for range 100 {
		first := lowest + rand.IntN(highest-lowest-n)
		addrs := make([]string, 0, n)
		for port := first; port < first+n && take(port); port++ {
			l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
			if err != nil {
				break
			}
			addrs = append(addrs, l.Addr().String())
			l.Close()
		}
		if len(addrs) == n {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("find ports: no %d in a row are free", n)
}
