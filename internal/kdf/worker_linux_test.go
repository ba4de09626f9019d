package kdf

import (
	"bytes"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"cloakroom/internal/wait"
)

// The test binary is its own worker.
func TestMain(m *testing.M) {
	Main()
	os.Exit(m.Run())
}

var cheap = Cost{Argon2id, 8, 1}

func wantKeyFromWorker(t *testing.T, cost Cost) {
	t.Helper()
	secret, salt, key := [32]byte{1, 31: 2}, [16]byte{3, 15: 4}, [32]byte{}
	if err := KeyInWorker(cost, &secret, salt, &key); err != nil || !bytes.Equal(key[:], cost.Key(secret[:], salt[:])) {
		t.Errorf("%v: another key than in this process: %v", cost, err)
	}
}

// nextWorker returns the worker that the next derivation will use. It does not expire.
func nextWorker(t *testing.T) *worker {
	t.Helper()
	w, err := getWorker(lowPriority)
	if err != nil {
		t.Fatal(err)
	}
	w.expiry = time.NewTimer(time.Hour)
	workers.Lock()
	defer workers.Unlock()
	workers.idle, workers.busyUntil = append(workers.idle, w), time.Time{}
	return w
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	if wait.Until(t.Context(), 2*time.Minute, done); !done() {
		t.Fatalf("gave up waiting until %s", what)
	}
}

func TestWorkersDeriveTheSameKeysAndThenEnd(t *testing.T) {
	w := nextWorker(t)
	await(t, "the worker gives way to others", func() bool {
		attr, err := unix.SchedGetAttr(w.cmd.Process.Pid, 0)
		return err == nil && attr.Policy == unix.SCHED_IDLE
	})
	for _, cost := range []Cost{cheap, {Argon2id, 9, 2}, {Scrypt, 8, 2}} {
		wantKeyFromWorker(t, cost)
	}
	await(t, "no worker is left", func() bool {
		workers.Lock()
		defer workers.Unlock()
		return len(workers.idle) == 0 && w.cmd.Process.Signal(syscall.Signal(0)) != nil
	})
}

func TestAWorkerWithoutProcessorTimeIsReplaced(t *testing.T) {
	if err := nextWorker(t).cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	wantKeyFromWorker(t, cheap)
	if workers.busyUntil.IsZero() {
		t.Error("the next derivation would wait for a worker of low priority again")
	}
}

func TestAWorkerThatWasKilledIsAnError(t *testing.T) {
	w := nextWorker(t)
	_ = w.cmd.Process.Kill()
	await(t, "the worker has ended", func() bool {
		return unix.Waitid(unix.P_PID, w.cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == nil
	})
	if err := KeyInWorker(cheap, new([32]byte), [16]byte{}, new([32]byte)); err == nil {
		t.Error("a dead worker has answered")
	}
	wantKeyFromWorker(t, cheap)
}

func TestAWorkerRefusesACostBeyondTheLimits(t *testing.T) {
	var reply bytes.Buffer
	if err := serve(bytes.NewReader(bytes.Repeat([]byte{0xff}, requestBytes)), &reply); err == nil || reply.Len() > 0 {
		t.Errorf("%d bytes, %v", reply.Len(), err)
	}
}

func TestAWorkerOfAnotherPriorityReplacesAnIdleOne(t *testing.T) {
	for range 2 { // the first call leaves no worker of the usual priority from another test
		idle := nextWorker(t)
		w, err := getWorker(usualPriority)
		if err != nil {
			t.Fatal(err)
		}
		w.stop()
		if w.expiry == nil { // it is new
			await(t, "the idle worker has ended", func() bool { return idle.cmd.Process.Signal(syscall.Signal(0)) != nil })
			return
		}
	}
	t.Error("no worker was started")
}
