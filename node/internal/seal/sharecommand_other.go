//go:build !unix

package seal

import "os/exec"

// killWithChildren does nothing on systems without process groups.
func killWithChildren(*exec.Cmd) {}
