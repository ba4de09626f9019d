//go:build linux

package systemd

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// shipped has the properties of the package's unit, with changes such as "ProtectHome=no". It has no user.
func shipped(changes string) Unit {
	u := Unit{"ProtectSystem": "strict", "ProtectHome": "yes", "PrivateTmp": "yes", "PrivateDevices": "yes", "NoNewPrivileges": "yes",
		"StateDirectory": "cloakroom", "RuntimeDirectory": "cloakroom"}
	maps.Copy(u, parseUnit(changes))
	return u
}

func wantAdvice(t *testing.T, about, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("%s: got %q, want %q", about, got, want)
	}
}

func TestCheckPathAdvisesAUnitSettingForAForbiddenPath(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/usr", link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ changes, access, path, want string }{
		{"", "write", "/var/lib/cloakroom/node", ""},
		{"", "write", "/run/cloakroom", ""},
		{"", "read", "", ""},
		{"", "read", "/srv/key", ""},
		{"", "write", "/var/lib/cloakroom2", "ReadWritePaths=/var/lib/cloakroom2"},
		{"", "write", link + "/node", "ReadWritePaths=/usr/node"},
		{"ReadWritePaths=/opt -/srv/", "write", "/srv/node", ""},
		{"LogsDirectory=cloakroom", "write", "/var/log/cloakroom", ""},
		{"ProtectSystem=full", "write", "/srv/node", ""},
		{"", "read", "/run/user/7/key", "ProtectHome=tmpfs"},
		{"ReadWritePaths=/run/user/7", "write", "/run/user/7", "ProtectHome=tmpfs"},
		{"ProtectHome=read-only", "read", "/run/user/7/key", ""},
		{"ProtectHome=read-only", "write", "/run/user/7", "ReadWritePaths=/run/user/7"},
		{"ProtectHome=tmpfs\nBindPaths=/run/user/7:/run/user/7:rbind", "write", "/run/user/7", ""},
		{"", "write", "/var/tmp/node", "BindPaths=/var/tmp/node"},
	} {
		wantAdvice(t, c.changes+" "+c.path, shipped(c.changes).CheckPath(t.Context(), c.access, c.path), c.want)
	}
}

func TestCheckCommandExplainsWhyTheUnitBlocksAShareCommand(t *testing.T) {
	script := filepath.Join(t.TempDir(), "print-share")
	if err := os.WriteFile(script, []byte("#!/bin/sh\n# needs no sudo here\nexec tpm2_unseal\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ changes, command, want string }{
		{"", "cat /etc/share", ""},
		{"", "sudo cat /etc/share", "sudo does not work"},
		{"", "/run/user/7/print-share", "hides /run/user"},
		{"PrivateTmp=no", script, "DeviceAllow="},
		{"PrivateTmp=no\nProtectHome=no\nBindPaths=/dev/tpmrm0:/dev/tpmrm0:rbind", script, ""},
	} {
		wantAdvice(t, c.command, shipped(c.changes).CheckCommand(t.Context(), c.command), c.want)
	}
}

func FuzzUnit(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		for _, value := range parseUnit(text).Flag("config") {
			if value == "" || strings.ContainsAny(value, " $") {
				t.Errorf("--config is %q", value)
			}
		}
	})
}
