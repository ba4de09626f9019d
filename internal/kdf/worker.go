package kdf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// A node derives in child processes, called workers. In the node itself, each derivation would leave megabytes
// of garbage, and the collections would delay other requests by tens of milliseconds. A worker gets the same
// input as [Cost.Key], so it never has a key or a value.
//
// A worker normally gets only the processor time that nobody else wants. On a busy machine it would never finish.
// So after one late reply, workers run at the usual priority for a while.
//
// A request is 1 for scrypt or else 0, the memory in MiB, the passes, 32 bytes of secret and 16 of salt. The reply
// is the 32 derived bytes. Both ends are the same program, so the format has no version.

const (
	// A worker's arguments are workerArgument and its priority.
	workerArgument = "kdf-worker"
	lowPriority    = "low"
	usualPriority  = "usual"

	requestBytes = 3 + 32 + 16

	// workerOverheadMiB is the memory that a worker needs besides that of its derivation.
	workerOverheadMiB = 25

	// idleTimeout is how long a worker waits for the next request. Its working memory goes with it.
	idleTimeout = 2 * time.Second
	// lowTimeout is how long a worker of low priority may take for each MiB and pass: several times what it needs.
	lowTimeout = 8 * time.Millisecond
	// busyPeriod is how long workers run at the usual priority after a late reply.
	busyPeriod = 10 * time.Second
	// replyTimeout ends a worker of the usual priority that hangs.
	replyTimeout = 30 * time.Second
)

// ErrNoWorkers means that the program has not called [Main], so it cannot run as a worker.
var ErrNoWorkers = errors.New("this program has no workers for key derivations")

// workers is global because it is a property of the executable, which all nodes of a process share.
var workers struct {
	sync.Mutex
	enabled   bool
	idle      []*worker
	busyUntil time.Time
}

// Workers returns how many derivations this process should run at once: one for every four processors, and for
// every 256 MiB of its heap limit, but at least one and at most eight.
func Workers() int {
	return max(1, int(min(int64(runtime.GOMAXPROCS(0)/4), debug.SetMemoryLimit(-1)/(4*MaxMemoryMiB<<20), 8)))
}

// WorkerBytes returns the memory of a worker that derives at this cost.
func WorkerBytes(c Cost) int64 { return int64(c.MemoryMiB+workerOverheadMiB) << 20 }

// Main must be the first call of a program's main function. In a worker it serves requests and exits.
// Otherwise it enables [KeyInWorker], and returns.
func Main() {
	if len(os.Args) != 3 || os.Args[1] != workerArgument {
		workers.Lock()
		defer workers.Unlock()
		workers.enabled = true
		return
	}
	prepareWorker(os.Args[2] == lowPriority)
	if err := serve(os.Stdin, os.Stdout); err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// serve answers requests until in ends.
func serve(in io.Reader, out io.Writer) error {
	for {
		var request [requestBytes]byte
		if _, err := io.ReadFull(in, request[:]); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		cost := Cost{Argon2id, int(request[1]), int(request[2])}
		if request[0] == 1 {
			cost.Algorithm = Scrypt
		}
		if fault := cost.Fault(); fault != "" {
			return errors.New(fault)
		}
		if _, err := out.Write(cost.Key(request[3:35], request[35:])); err != nil {
			return err
		}
		runtime.GC() // so that the next derivation reuses the memory
	}
}

// worker is a child process that serves requests.
type worker struct {
	cmd      *exec.Cmd
	priority string
	requests io.Writer
	replies  *os.File
	expiry   *time.Timer // runs while the worker is idle
}

// KeyInWorker is [Cost.Key] in a worker, which it starts if none is idle. The caller limits how many calls run at
// once.
func KeyInWorker(c Cost, secret *[32]byte, salt [16]byte, key *[32]byte) error {
	request := [requestBytes]byte{1: byte(c.MemoryMiB), 2: byte(c.Passes)}
	defer clear(request[:])
	if c.Algorithm == Scrypt {
		request[0] = 1
	}
	copy(request[3:], secret[:])
	copy(request[35:], salt[:])
	if !machineIsBusy() {
		err := exchange(lowPriority, time.Duration(c.MemoryMiB*c.Passes)*lowTimeout, request[:], key[:])
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		workers.Lock()
		workers.busyUntil = time.Now().Add(busyPeriod)
		workers.Unlock()
	}
	return exchange(usualPriority, replyTimeout, request[:], key[:])
}

func machineIsBusy() bool {
	workers.Lock()
	defer workers.Unlock()
	return time.Now().Before(workers.busyUntil)
}

// exchange sends a request to a worker of that priority, and reads its reply.
func exchange(priority string, timeout time.Duration, request, reply []byte) error {
	w, err := getWorker(priority)
	if err != nil {
		return err
	}
	if _, err = w.requests.Write(request); err == nil { // the pipe is empty, so this does not wait
		_ = w.replies.SetReadDeadline(time.Now().Add(timeout)) // a pipe has deadlines
		_, err = io.ReadFull(w.replies, reply)
	}
	if err != nil {
		w.stop()
		return fmt.Errorf("derive in a worker: %w", err)
	}
	w.release()
	return nil
}

// getWorker returns the worker of that priority that was used last, so that the others can expire, or a new one.
func getWorker(priority string) (*worker, error) {
	workers.Lock()
	defer workers.Unlock()
	if !workers.enabled {
		return nil, ErrNoWorkers
	}
	for i, w := range slices.Backward(workers.idle) {
		if w.priority == priority {
			workers.idle = slices.Delete(workers.idle, i, i+1)
			w.expiry.Stop()
			return w, nil
		}
	}
	if len(workers.idle) > 0 { // the idle worker has the other priority, and the memory budget has no room for both
		workers.idle[0].expiry.Stop()
		workers.idle[0].stop()
		workers.idle = slices.Delete(workers.idle, 0, 1)
	}
	// This path names the running program even after an upgrade has replaced its file.
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{os.Args[0], workerArgument, priority}, Env: []string{"GOMAXPROCS=1"}}
	requests, err1 := cmd.StdinPipe()
	replies, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		return nil, fmt.Errorf("start a worker: %w", err)
	}
	return &worker{cmd: cmd, priority: priority, requests: requests, replies: replies.(*os.File)}, nil
}

// release makes w idle, and stops it if nobody takes it in time.
func (w *worker) release() {
	workers.Lock()
	defer workers.Unlock()
	workers.idle = append(workers.idle, w)
	w.expiry = time.AfterFunc(idleTimeout, func() {
		workers.Lock()
		at := slices.Index(workers.idle, w)
		if at >= 0 {
			workers.idle = slices.Delete(workers.idle, at, at+1)
		}
		workers.Unlock()
		if at >= 0 {
			w.stop()
		}
	})
}

func (w *worker) stop() {
	_ = w.cmd.Process.Kill() // it may have ended already
	go w.cmd.Wait()          // ends with the process, which may first have to wait for the processor
}
