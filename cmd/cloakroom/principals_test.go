package main

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
	"cloakroom/securemem"
)

// TestPrincipalScripts runs scripts against a node with the principals of a cluster that several people
// founded: access-1, access-2, operator, custodian and auditor. Each has its token in a file of that
// name. $SOCKET is the operator listener, and $CLOAKROOM_ADDR the API. $DOCS is the manual.
func TestPrincipalScripts(t *testing.T) {
	t.Parallel()
	runScripts(t, "testdata/principals", func(env *testscript.Env, _ string) error {
		cfg := node.DevConfig([]byte("script-token"))
		cfg.KeepDumpable, cfg.Approvals, cfg.Memory.Lock = true, true, securemem.LockOff
		for name, allowed := range map[string][]actions.Action{"access-1": {actions.Access}, "access-2": {actions.Access},
			"operator": {actions.Operate}, "custodian": {actions.Custody}, "auditor": {actions.Audit, actions.SchemaWrite}} {
			token := []byte("token-of-" + name)
			if err := os.WriteFile(filepath.Join(env.WorkDir, name), token, 0o600); err != nil {
				return err
			}
			cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: token,
				Grant: directory.Grant{Actions: allowed, Form: directory.FormMasked}})
		}
		n, err := node.New(t.Context(), cfg)
		if err != nil {
			return err
		}
		env.Defer(func() {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		})
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		if err := n.Serve(listener); err != nil {
			return err
		}
		socket, err := net.Listen("unix", filepath.Join(env.WorkDir, "socket"))
		if err != nil {
			return err
		}
		if err := n.ServeOperators(socket); err != nil {
			return err
		}
		env.Setenv("CLOAKROOM_ADDR", listener.Addr().String())
		env.Setenv("CLOAKROOM_OPERATOR_ADDR", "unix:"+socket.Addr().String())
		env.Setenv("XDG_CONFIG_HOME", filepath.Join(env.WorkDir, "config"))
		env.Setenv("DOCS", got(filepath.Abs("../../docs")))
		return nil
	})
}
