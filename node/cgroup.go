package node

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

const noLimit = math.MaxUint64

// cgroupLimits returns the memory limit of this process's own control group, and the lowest limit of
// its ancestors, which other processes share. memory.high counts as a limit, because the kernel stalls a
// process above it. The automemlimit library neither separates the two limits nor reads memory.high.
func cgroupLimits(root fs.FS) (own, shared uint64) {
	own, shared = noLimit, noLimit
	mount, group := findCgroup(root)
	if mount == "" {
		return own, shared
	}
	own = readLimit(root, path.Join(mount, group))
	for group != "/" {
		group = path.Dir(group)
		shared = min(shared, readLimit(root, path.Join(mount, group)))
	}
	return own, shared
}

// readLimit returns the lowest memory limit in the folder of a control group (cgroup v1 or v2).
func readLimit(root fs.FS, dir string) uint64 {
	lowest := uint64(noLimit)
	for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
		if limit, err := strconv.ParseUint(strings.TrimSpace(readText(root, path.Join(dir, name))), 10, 64); err == nil {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// findCgroup returns where the memory controller is mounted, and the path of this process's group
// below that. It returns "" if no mount shows the group. See cgroups(7) and proc_pid_mountinfo(5).
func findCgroup(root fs.FS) (mount, group string) {
	kind := ""
	for line := range strings.Lines(readText(root, "/proc/self/cgroup")) {
		switch f := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3); {
		case len(f) < 3:
		case listsMemory(f[1]):
			kind, group = "cgroup", f[2]
		case f[0] == "0" && kind == "": // v2 has the memory controller only if v1 does not
			kind, group = "cgroup2", f[2]
		}
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	for line := range strings.Lines(readText(root, "/proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		where, what := strings.Fields(before), strings.Fields(after)
		if len(where) < 5 || len(what) < 2 || what[0] != kind || kind == "cgroup" && !listsMemory(what[len(what)-1]) {
			continue
		}
		// A container may see only a part of the hierarchy.
		if below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(unescape(where[3]), "/")+"/"); ok && !strings.HasPrefix(below, "../") {
			return unescape(where[4]), path.Join("/", below)
		}
	}
	return "", ""
}

func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// readText returns the file at an absolute path, or "" if it cannot be read.
func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	return string(text)
}
