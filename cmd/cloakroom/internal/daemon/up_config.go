package daemon

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
)

const configTemplate = `# This node was founded by "cloakroom up". docs/reference/configuration.md describes every key.
node:     { name: n1, data: %s }
api:      { listen: %q%s }
operator: { listen: "127.0.0.1:%d" }
cluster:  { listen: "127.0.0.1:%d" }
memory:   { lock: %s }
log:      { level: warn }
`

// newUpConfig returns the configuration file of a node whose API is at listen. The API uses TLS unless
// it is on loopback. The operator and cluster ports are the next two ports, on loopback.
func newUpConfig(listen, memoryLock string) ([]byte, error) {
	host, digits, err := net.SplitHostPort(listen)
	port, bad := strconv.ParseUint(digits, 10, 16)
	if err != nil || bad != nil || port < 1 || port > 65533 {
		return nil, errors.New("--listen: want HOST:PORT with a port from 1 to 65533, such as 127.0.0.1:8200")
	}
	if !slices.Contains([]string{"auto", "required", "off"}, memoryLock) {
		return nil, errors.New("--memory-lock: want auto, required or off")
	}
	tls := ""
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		tls = ", tls: internal"
	}
	return fmt.Appendf(nil, configTemplate, dataDir, listen, tls, port+1, port+2, memoryLock), nil
}
