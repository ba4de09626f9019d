package cluster

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// watchForHang checks the bubbles after each timeout, and calls report if they hang. They hang if none of their goroutines can run,
// or if the process has used the timeout in processor time. Real time alone proves nothing: on a busy machine, a process with a low
// priority can get less than a second in a minute.
func watchForHang(timeout time.Duration, report func(bubbleStacks)) (stop func()) {
	usedBefore := processorTime()
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(timeout):
			}
			stacks := readBubbleStacks()
			if stacks.hang(processorTime()-usedBefore, timeout) {
				report(stacks)
				return
			}
		}
	}()
	return func() { close(stopped) }
}

// processorTime returns how much this process has used.
func processorTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// bubbleStacks holds the stacks of the goroutines of all bubbles. A bubble's clock moves only while all of its goroutines are
// blocked durably, which one that waits for a mutex is not.
type bubbleStacks struct {
	durable []string
	others  []string
}

func readBubbleStacks() bubbleStacks {
	text := make([]byte, 64<<20)
	text = text[:runtime.Stack(text, true)]
	var stacks bubbleStacks
	for stack := range strings.SplitSeq(string(text), "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		switch {
		case !strings.Contains(header, "synctest bubble"):
		case strings.Contains(header, "(durable)"):
			stacks.durable = append(stacks.durable, stack)
		default:
			stacks.others = append(stacks.others, stack)
		}
	}
	return stacks
}

// waitingHeader matches the stack of a goroutine that waits for a lock, a channel or a socket.
var waitingHeader = regexp.MustCompile(`^goroutine [^\[]*\[(sync\.|chan |select|IO wait)`)

func (s bubbleStacks) hang(processorTime, timeout time.Duration) bool {
	canRun := func(stack string) bool { return !waitingHeader.MatchString(stack) }
	deadlocked := len(s.others) > 0 && !slices.ContainsFunc(s.others, canRun)
	return deadlocked || processorTime >= timeout
}

func (s bubbleStacks) String() string {
	return fmt.Sprintf("Not blocked durably:\n\n%s\n\nAll others:\n\n%s", strings.Join(s.others, "\n\n"), strings.Join(s.durable, "\n\n"))
}

// The next two tests are not parallel, because they look at every bubble of the process.

func TestABusyBubbleHangsOnlyOnceItHasHadItsProcessorTime(t *testing.T) {
	var stacks bubbleStacks
	synctest.Test(t, func(*testing.T) { stacks = readBubbleStacks() })
	if stacks.hang(time.Second, simTimeout) {
		t.Errorf("a hang after one second of processor time. %v", stacks)
	}
	if !stacks.hang(simTimeout, simTimeout) {
		t.Errorf("no hang after %v of processor time. %v", simTimeout, stacks)
	}
}

func TestABubbleThatWaitsForAMutexIsReportedAsHanging(t *testing.T) {
	var held sync.Mutex
	held.Lock()
	reports := make(chan bubbleStacks, 1)
	entered := make(chan struct{})
	go func() {
		<-entered
		watchForHang(10*time.Millisecond, func(stacks bubbleStacks) {
			reports <- stacks
			held.Unlock()
		})
	}()
	synctest.Test(t, func(*testing.T) {
		close(entered)
		held.Lock()
		defer held.Unlock()
	})
	if stacks := <-reports; len(stacks.others) != 1 {
		t.Errorf("want one goroutine that stops the clock. %v", stacks)
	}
}
