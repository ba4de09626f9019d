package securemem

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// harden runs the hardening steps. The self-tests must come before PR_SET_DUMPABLE 0, which makes
// root the owner of /proc/self/*. m.mu is held.
func (m *Memory) harden() []Check {
	return []Check{
		checkCoreLimit(),
		m.checkRegions(),
		m.checkSelfRead(),
		checkDumpable(),
		checkPtraceScope(),
		m.checkSwap(),
	}
}

func checkCoreLimit() Check {
	c := Check{Name: "core_limit", OK: true, Detail: "RLIMIT_CORE is 0"}
	if err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}); err != nil {
		c.OK = false
		c.Detail = fmt.Sprintf("set RLIMIT_CORE: %v", err)
	}
	return c
}

// checkRegions reads the flags of every region back from the kernel.
func (m *Memory) checkRegions() Check {
	c := Check{Name: "regions"}
	maps, err := readMappings()
	if err != nil {
		c.Detail = fmt.Sprintf("read /proc/self/smaps: %v", err)
		return c
	}
	for reg := range m.regions {
		want := []string{"dd", "dc"}                      // not dumped, not copied on fork
		if reg.prot.locked() && reg.prot != secretPages { // secret pages are never swapped, whatever their flags
			want = append(want, "lo")
		}
		if missing := maps.missing(reg, want); missing != "" {
			c.Detail = fmt.Sprintf("region of %s: %s", reg.purpose, missing)
			return c
		}
	}
	c.OK = true
	c.Detail = fmt.Sprintf("%d regions out of core dumps and of children", len(m.regions))
	return c
}

// mapping is one entry of /proc/self/smaps.
type mapping struct {
	from, to uintptr
	flags    []string // two letters each: proc(5), VmFlags
}

type mappings []mapping

func readMappings() (mappings, error) {
	file, err := os.Open("/proc/self/smaps")
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	var all mappings
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		line := lines.Text()
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && len(all) > 0 {
			all[len(all)-1].flags = strings.Fields(flags)
			continue
		}
		var m mapping
		if n, _ := fmt.Sscanf(line, "%x-%x ", &m.from, &m.to); n == 2 {
			all = append(all, m)
		}
	}
	return all, lines.Err()
}

// missing returns "" if mappings with all wanted flags cover the region. Otherwise it describes the fault.
func (all mappings) missing(reg *region, want []string) string {
	at := reg.mem.addr()
	end := at + uintptr(reg.mem.n)
	for _, m := range all { // in order of address
		if m.to <= at || m.from >= end {
			continue
		}
		if m.from > at {
			break
		}
		for _, flag := range want {
			if !slices.Contains(m.flags, flag) {
				return fmt.Sprintf("flag %q is missing", flag)
			}
		}
		at = m.to
		if at >= end {
			return ""
		}
	}
	return "not found in /proc/self/smaps"
}

// checkSelfRead tries to read keys and buffers as an attacker would. The check passes if the read fails.
func (m *Memory) checkSelfRead() Check {
	if m.fallback != nil {
		return Check{Name: "self_read", Detail: "root can read keys and buffers, because " + m.fallback.Error()}
	}
	c := Check{Name: "self_read", OK: true, Detail: "the kernel refuses to read keys and buffers through /proc/PID/mem"}
	for reg := range m.regions {
		if reg.purpose != purposeKeys && reg.purpose != purposePool {
			continue
		}
		switch n, err := readThroughKernel(reg); {
		case n > 0:
			detail := fmt.Sprintf("backend %s: root can read %s through /proc/PID/mem", m.backend, reg.purpose)
			return Check{Name: c.Name, Detail: detail}
		case reg.prot != secretPages:
			detail := fmt.Sprintf("backend %s: reading %s could not be tested: %v", m.backend, reg.purpose, err)
			return Check{Name: c.Name, Detail: detail}
		}
	}
	return c
}

// readThroughKernel reads the first bytes of a region through /proc/self/mem
// and returns how many bytes came back.
func readThroughKernel(reg *region) (int, error) {
	file, err := os.Open("/proc/self/mem")
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	scratch := make([]byte, 64)
	defer clear(scratch)
	return file.ReadAt(scratch, int64(reg.mem.addr()))
}

func checkDumpable() Check {
	c := Check{Name: "dumpable", OK: true, Detail: "PR_SET_DUMPABLE is 0"}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		c.OK = false
		c.Detail = fmt.Sprintf("set PR_SET_DUMPABLE: %v", err)
	}
	return c
}

func checkPtraceScope() Check {
	c := Check{Name: "ptrace_scope", Detail: "root can attach: kernel.yama.ptrace_scope is not 3"}
	text, err := os.ReadFile("/proc/sys/kernel/yama/ptrace_scope")
	_, hidden := os.Stat("/proc/sys")
	switch {
	case hidden != nil:
		c.Detail = "kernel.yama.ptrace_scope cannot be checked: /proc/sys is hidden (systemd: set ProcSubset=all)"
	case err != nil:
		c.Detail = "root can attach: the kernel has no kernel.yama.ptrace_scope"
	case strings.TrimSpace(string(text)) == "3":
		c.OK = true
		c.Detail = "nobody can attach: kernel.yama.ptrace_scope is 3"
	}
	return c
}

// checkSwap passes if the machine has no swap. With swap, encrypted records and the rest of the
// process may be swapped out. Keys and buffers are locked unless memory.lock is off.
func (m *Memory) checkSwap() Check {
	c := Check{Name: "swap"}
	var machine unix.Sysinfo_t // ProcSubset=pid hides /proc/swaps
	err := unix.Sysinfo(&machine)
	switch {
	case err != nil:
		c.Detail = fmt.Sprintf("sysinfo: %v", err)
	case machine.Totalswap == 0:
		c.OK = true
		c.Detail = "no swap"
	case m.mode == LockOff:
		c.Detail = "swap is on and memory is not locked"
	default:
		c.Detail = "swap is on: keys and buffers are locked, the rest of the process is not"
	}
	return c
}
