package node

import (
	"strconv"
	"testing"
	"testing/fstest"
)

const (
	mountV2 = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	mountV1 = "37 36 0:33 / /cpu rw - cgroup cgroup rw,cpu\n40 36 0:36 / /v1 rw - cgroup cgroup rw,memory\n"
)

func procFiles(groups, mounts string) fstest.MapFS {
	return fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)}}
}

// The machine has 64 GiB. All sizes are in GiB, and 0 stands for "max".
func TestMemoryBudgetIsDerivedFromOwnAndParentCgroupLimits(t *testing.T) {
	const machine, own, parent = "this machine", "the control group of this process", "a control group above this process"
	const v2, v1 = "0::/slice/unit\n", "4:memory:/slice/unit\n0::/elsewhere\n"
	for _, c := range []struct {
		name, groups, mounts string
		limits               map[string]int64
		total                int64
		whose                string
	}{
		{"no control groups", "", "", nil, 32, machine},
		{"no limit", v2, mountV2, map[string]int64{"cg/slice/unit/memory.max": 0}, 32, machine},
		{"MemoryMax", v2, mountV2, map[string]int64{"cg/slice/unit/memory.max": 40, "cg/slice/unit/memory.high": 0}, 40, own},
		{"MemoryHigh", v2, mountV2, map[string]int64{"cg/slice/unit/memory.max": 8, "cg/slice/unit/memory.high": 6}, 6, own},
		{"more than the machine", v2, mountV2, map[string]int64{"cg/slice/unit/memory.max": 100}, 32, machine},
		{"a slice", v2, mountV2, map[string]int64{"cg/slice/memory.max": 8}, 4, parent},
		{"MemoryHigh of a slice", v2, mountV2, map[string]int64{"cg/slice/memory.high": 8, "cg/slice/unit/memory.max": 16}, 4, parent},
		{"a pod of one container", v2, mountV2, map[string]int64{"cg/slice/memory.max": 8, "cg/slice/unit/memory.max": 8}, 8, own},
		{"a container", "0::/\n", mountV2, map[string]int64{"cg/memory.max": 8}, 8, own},
		{"outside the namespace", "0::/../other\n", mountV2, map[string]int64{"cg/memory.max": 8, "cg/other/memory.max": 8}, 32, machine},
		{"version 1", v1, mountV2 + mountV1, map[string]int64{"v1/slice/unit/memory.limit_in_bytes": 8}, 8, own},
		{"a parent in version 1", v1, mountV2 + mountV1, map[string]int64{"v1/slice/unit/memory.limit_in_bytes": 1 << 32, "v1/slice/memory.limit_in_bytes": 8}, 4, parent},
		{"a container in version 1", "4:memory:/a\\x2db\n", `40 36 0:36 /a\134x2db /v\0401 ro - cgroup cgroup rw,memory`, map[string]int64{"v 1/memory.limit_in_bytes": 8}, 8, own},
	} {
		root := procFiles(c.groups, c.mounts)
		for name, limit := range c.limits {
			root[name] = &fstest.MapFile{Data: []byte("max\n")}
			if limit > 0 {
				root[name].Data = []byte(strconv.FormatInt(limit<<30, 10) + "\n")
			}
		}
		own, shared := cgroupLimits(root)
		if b := budgetWithin(64<<30, own, shared); b.Total != c.total<<30 || b.Whose() != c.whose {
			t.Errorf("%s: got %d GiB of %s, want %d of %s", c.name, b.Total>>30, b.Whose(), c.total, c.whose)
		}
	}
}

func FuzzCgroup(f *testing.F) {
	f.Fuzz(func(t *testing.T, groups, mounts string) {
		if own, shared := cgroupLimits(procFiles(groups, mounts)); own != noLimit || shared != noLimit {
			t.Errorf("limits of %d and %d without a file that sets one", own, shared)
		}
	})
}
