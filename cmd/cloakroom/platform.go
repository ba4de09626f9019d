package main

import "fmt"

// checkPlatform refuses a command that cannot work on that operating system. A node's folder
// needs the locks and the fsync of Linux. Windows also lacks the guarded memory that dev needs.
func checkPlatform(system, command string) error {
	switch {
	case system == "linux":
	case command == "cloakroom up", command == "cloakroom node init", command == "cloakroom node join", command == "cloakroom node run",
		command == "cloakroom dev" && system == "windows":
		return fmt.Errorf("`%s` needs Linux: run it in the container image, as docs/operate/containers.md shows, and use this program to call it", command)
	}
	return nil
}
