package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// UserNameEnv returns the variables that give the current user a name in a child process, or nil if the user has one.
// PostgreSQL's initdb needs a name, and the user in CI has none. They need nss_wrapper, and a file that is written into dir.
func UserNameEnv(dir string) ([]string, error) {
	if exec.Command("id", "-un").Run() == nil { // without cgo, os/user would take the name from $USER
		return nil, nil
	}
	passwd := filepath.Join(dir, "passwd")
	err := os.WriteFile(passwd, fmt.Appendf(nil, "test:x:%d:%d::/:/bin/false\n", os.Getuid(), os.Getgid()), 0o600)
	return []string{"LD_PRELOAD=libnss_wrapper.so", "NSS_WRAPPER_PASSWD=" + passwd, "NSS_WRAPPER_GROUP=/etc/group"}, err
}
