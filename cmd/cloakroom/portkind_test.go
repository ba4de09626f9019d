package main

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/client/clienttest"
)

// Where nobody answers, a command names what it goes to itself.
func TestUnreachableHints(t *testing.T) {
	nobody := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for _, test := range []struct {
		to         portKind
		host       string
		want, lack string
	}{
		{operatorPort, "127.0.0.1:28201", "CLOAKROOM_OPERATOR_ADDR", "cloakroom dev"},
		{operatorOrDevPort, "127.0.0.1:28201", "`cloakroom dev` answers this command, too", "CLOAKROOM_ADDR"},
		{apiPort, "127.0.0.1:8201", "CLOAKROOM_ADDR", "operator"},
		{operatorPort, "n1", "has no port, .* port is 8201: --addr n1:8201", "running"},
		{apiPort, "[::1]", "port is 8200: --addr [::1]:8200", "running"},
		{operatorPort, "unix:/run/cloakroom", "systemctl status cloakroom", "port"},
		{operatorOrDevPort, "n1:8201", "systemctl status cloakroom.*--addr", "cloakroom dev"},
		{apiPort, "n1:8200", "systemctl status cloakroom.*--addr", "cloakroom dev"},
	} {
		hint := test.to.unreachableHint(&client.UnreachableError{Host: test.host, Err: nobody})
		for _, want := range strings.Split(test.want, ".*") {
			if !strings.Contains(hint, want) || strings.Contains(hint, test.lack) {
				t.Errorf("%s at %q: %s", test.host, test.to, hint)
			}
		}
	}
}

// A node of an earlier version has no such call. It used to be taken for the wrong port.
func TestAnOlderNodeIsCalledOne(t *testing.T) {
	server := clienttest.Start(t)
	stage := "ready"
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/sys/status" {
			clienttest.Problem(w, 404, "no-route")
			return true
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"stage": stage, "version": "v0.1"}) // the command tells
		return true
	})
	code, _, told := runHere("", "settings", "show", "--addr", server.URL)
	if code != 1 || !strings.Contains(told, "is older than this command") || !strings.Contains(told, "v0.1") || !strings.Contains(told, "Update that node first") {
		t.Errorf("%d %s", code, told)
	}
	stage = "" // as at the port for services
	code, _, told = runHere("", "settings", "show", "--addr", server.URL)
	if code != 1 || !strings.Contains(told, "Operator commands go to the operator listener") {
		t.Errorf("%d %s", code, told)
	}
}
