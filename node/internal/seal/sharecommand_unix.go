//go:build unix

package seal

import (
	"os/exec"
	"syscall"
)

// killWithChildren gives cmd a process group, which is killed when the command's context ends. A script would
// otherwise leave the program behind that hangs on the device.
func killWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
