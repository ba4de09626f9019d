//go:build !unix

package unseal

import "os/exec"

// killWithChildren does nothing on systems without process groups.
func killWithChildren(*exec.Cmd) {}
