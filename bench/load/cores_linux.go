package load

import (
	"errors"
	"fmt"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// OnCores runs do on those cores, or on any if there are none. They are numbered from 0
// among the cores that the process may use. A process that do starts stays on them.
func OnCores(cores []int, do func() error) error {
	if len(cores) == 0 {
		return do()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var allowed, chosen unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return fmt.Errorf("read cores: %w", err)
	}
	for cpu, n := 0, 0; n < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			if slices.Contains(cores, n) {
				chosen.Set(cpu)
			}
			n++
		}
	}
	if err := unix.SchedSetaffinity(0, &chosen); err != nil {
		return fmt.Errorf("choose cores: %w", err)
	}
	return errors.Join(do(), unix.SchedSetaffinity(0, &allowed))
}
