//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// Resources are the system resources that a node's process holds.
type Resources struct {
	Threads     int
	Descriptors int
	Locked      int64 // bytes
	Goroutines  int
	Resident    int64         // bytes
	Processor   time.Duration // used so far, in steps of 10 ms
}

// Within reports whether r exceeds before by no more than the usual fluctuation.
func (r Resources) Within(before Resources) bool {
	const moment = 12
	return r.Threads <= before.Threads+moment && r.Descriptors <= before.Descriptors+moment &&
		r.Goroutines <= before.Goroutines+moment && r.Locked <= before.Locked
}

// Resources reads the node's resources from the kernel and from its metrics.
func (n *Node) Resources() (r Resources, err error) {
	folder := fmt.Sprintf("/proc/%d/", n.Process().PID())
	status, err := os.ReadFile(folder + "status")
	for line := range strings.Lines(string(status)) {
		fmt.Sscanf(line, "Threads: %d", &r.Threads) // other lines do not match, and change nothing
		if _, err := fmt.Sscanf(line, "VmLck: %d", &r.Locked); err == nil {
			r.Locked <<= 10
		}
		if _, err := fmt.Sscanf(line, "VmRSS: %d", &r.Resident); err == nil {
			r.Resident <<= 10
		}
	}
	if err != nil {
		return r, err
	}
	stat, err := os.ReadFile(folder + "stat")
	if err != nil {
		return r, err
	}
	var user, system int64
	if _, err := fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system); err != nil {
		return r, err
	}
	r.Processor = time.Duration(user+system) * 10 * time.Millisecond
	page, err := n.page("/metrics")
	for line := range strings.Lines(string(page)) {
		fmt.Sscanf(line, "cloakroom_goroutines %d", &r.Goroutines) // other lines do not match, and change nothing
		fmt.Sscanf(line, "process_open_fds %d", &r.Descriptors)    // besides the node, only root may list them
	}
	if err == nil && (r.Goroutines == 0 || r.Descriptors == 0) {
		return r, errors.New("the metrics lack the number of goroutines or of open files")
	}
	return r, err
}
