package hosts

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"
)

// Connections used to take all open files of the process, so that the node could neither write a file nor accept an operator.
func TestConnectionsCannotExhaustANodesFileDescriptors(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes")
	}
	t.Parallel()
	const files = 256
	f := newFleet(t, nil)
	n1, _ := f.Init("n1")
	script := fmt.Sprintf(`ulimit -n %d && exec "$0" node run --config "$1"`, files)
	process := n1.start(n1.Place.Command(context.Background(), "sh", "-c", script, f.Program, n1.Config()))
	process.AwaitLine(t, readyLine, defaultTimeout)
	token := f.Principal(n1, "job", "--role", "app")
	dial := func(role Role) net.Conn {
		c, err := n1.Place.Dial(t.Context(), "tcp", n1.Place.Address(role))
		must(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	for range files {
		c := dial(API)
		c.SetDeadline(time.Now().Add(20 * time.Second))
		fmt.Fprintf(c, "GET /v1/schema HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer %s\r\n\r\n", token)
		_, err := http.ReadResponse(bufio.NewReader(c), nil) // an answer or a refusal
		must(t, err)
	}
	for range files {
		dial(Operator)
		dial(Cluster)
	}

	f.Join(n1, "n2")
	n1.Do("operator", "backup", "save", t.TempDir())
	if process.Printed("too many open files") {
		t.Error("the node has run out of open files")
	}
	if !process.Printed("raise ulimit -n") {
		t.Error("the node does not warn of its limit")
	}
}
