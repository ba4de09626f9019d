package node

import (
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
)

// stamp is the version set at build time with -ldflags "-X cloakroom/node.stamp=v1.2.3".
var stamp string

//go:embed VERSION
var versionFile string

// untagged matches the version that Go gives to a build of anything but an unchanged, tagged commit.
var untagged = regexp.MustCompile(`^[^v]|^$|\d{14}-[0-9a-f]{12}$|\+dirty$`)

// Version returns the program's version: the stamped one, or else the commit's tag, or else that in the file VERSION.
func Version() string {
	if stamp != "" {
		return stamp
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Path == "cloakroom" && !untagged.MatchString(info.Main.Version) {
		return info.Main.Version[1:]
	}
	return strings.TrimSpace(versionFile)
}

// Level returns the cluster level. The node must be ready.
func (n *Node) Level() uint32 { return n.cluster.Directory().Settings.Level }
