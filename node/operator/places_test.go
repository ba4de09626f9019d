package operator_test

import (
	"net"
	"testing"

	"cloakroom/node/operator"
)

// Held connections keep no operator out, wherever they come from.
func TestHeldConnectionsKeepNobodyOut(t *testing.T) {
	for name, origin := range map[string]func(net.Addr) string{
		"one host":   nil,
		"many hosts": func(a net.Addr) string { return a.String() },
	} {
		t.Run(name, func(t *testing.T) {
			addr := ""
			call := open(t, &fake{}, func(cfg *operator.Config) {
				cfg.Limits.Connections, cfg.Limits.Each, cfg.Origin = 8, 4, origin
				addr = cfg.Listener.Addr().String()
			})
			for range 2 { // by a new connection, then by one whose caller is known
				for range 20 {
					conn, err := net.Dial("tcp", addr)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
				}
				if status, body := call("operate", "GET", "/v1/sys/nodes", ""); status != 200 {
					t.Error(status, body)
				}
			}
		})
	}
}
