package operator_test

import (
	"net"
	"testing"

	"cloakroom/node/operator"
)

// Connections that others hold open never lock an operator out, wherever they come from.
func TestHeldConnectionsBlockNoOperator(t *testing.T) {
	for name, origin := range map[string]func(net.Addr) string{
		"one host":   nil,
		"many hosts": func(a net.Addr) string { return a.String() },
	} {
		t.Run(name, func(t *testing.T) {
			addr := ""
			var shed operator.Shed
			call := startServer(t, &fakeNode{}, func(cfg *operator.Config) {
				cfg.Limits.Connections, cfg.Limits.Each, cfg.Origin = 8, 4, origin
				addr, cfg.Shed = cfg.Listener.Addr().String(), &shed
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
			if shed.Evicted.Load() == 0 {
				t.Error("no evicted connection was counted")
			}
		})
	}
}

func TestARefusedConnectionIsCounted(t *testing.T) {
	addr := ""
	var shed operator.Shed
	call := startServer(t, &fakeNode{}, func(cfg *operator.Config) {
		addr, cfg.Shed, cfg.Limits.Connections = cfg.Listener.Addr().String(), &shed, 1
	})
	call("operate", "GET", "/v1/sys/nodes", "") // its connection stays open
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err == nil || shed.Refused.Load() != 1 {
		t.Errorf("read: %v; %d refused, want 1", err, shed.Refused.Load())
	}
}
