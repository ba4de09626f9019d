package server

import (
	"time"

	"github.com/prometheus/procfs"
)

// CPU returns the user and system time that all threads of the process have used so far.
func (s *Server) CPU() (time.Duration, error) { return CPUOf(s.PID()) }

// CPUOf is [Server.CPU] for any process.
func CPUOf(pid int) (time.Duration, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	stat, err := proc.Stat()
	return time.Duration(stat.CPUTime() * float64(time.Second)), err
}

// RSS returns the resident memory of the process in bytes. It is VmRSS of proc_pid_status(5), which
// adds up anonymous, file and shared memory, so that pages of memfd_secret count.
func (s *Server) RSS() (int64, error) {
	proc, err := procfs.NewProc(s.PID())
	if err != nil {
		return 0, err
	}
	status, err := proc.NewStatus()
	return int64(status.VmRSS), err
}

// Written returns the bytes that the process has sent to disks. Only root may read that of a node, which cannot be dumped.
func (s *Server) Written() (int64, error) {
	proc, err := procfs.NewProc(s.PID())
	if err != nil {
		return 0, err
	}
	counts, err := proc.IO()
	return int64(counts.WriteBytes), err
}

// StealDuring calls work. It returns the seconds for which the host kept this machine's processors from running
// meanwhile, and the seconds that have passed on all of them together.
func StealDuring(work func() error) (stolen, passed float64, _ error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, 0, err
	}
	before, err := proc.Stat()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return 0, 0, err
	}
	after, err := proc.Stat()
	return after.CPUTotal.Steal - before.CPUTotal.Steal, time.Since(began).Seconds() * float64(len(after.CPU)), err
}
