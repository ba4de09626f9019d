package ports

import (
	"net"
	"testing"
)

func TestFreeReturnsConsecutiveUnusedPorts(t *testing.T) {
	addrs, err := Free(3)
	if err != nil {
		t.Fatal(err)
	}
	last := 0
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		port := l.Addr().(*net.TCPAddr).Port
		if port < lowest || port >= highest || last != 0 && port != last+1 {
			t.Errorf("port %d after %d", port, last)
		}
		last = port
	}
}

// A server may bind its port long after Free returned it. Free must not return the port again
// meanwhile.
func TestNoPortIsGivenTwice(t *testing.T) {
	given := map[string]bool{}
	for range 250 {
		addrs, err := Free(2)
		if err != nil {
			t.Fatal(err)
		}
		for _, addr := range addrs {
			if given[addr] {
				t.Fatalf("%s was given twice", addr)
			}
			given[addr] = true
		}
	}
}
