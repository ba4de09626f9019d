package node

import "runtime/debug"

// stamp is the version set at build time with -ldflags "-X cloakroom/node.stamp=v1.2.3".
var stamp string

// Version returns the program's version: the first that is known of the stamped version, the module's
// version and the commit. Otherwise it returns "devel".
func Version() string {
	if stamp != "" {
		return stamp
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "devel"
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return "devel-" + s.Value[:12]
		}
	}
	return "devel"
}

// Level returns the cluster level. The node must be ready.
func (n *Node) Level() uint32 { return n.cluster.Directory().Settings.Level }
