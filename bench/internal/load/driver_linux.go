package load

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// driver serves all connections from one thread. A goroutine per connection would cost
// scheduling and a second poller. With two cores shared between generator and server, that is a
// tenth of the measured figure.
type driver struct {
	epoll int
	conns []epollConn
}

type epollConn struct {
	*socket
	built    []byte    // buffer for Plan.Build
	out      []byte    // the unsent part of the request
	in       []byte    // the reply so far
	request  int       // number of the request in flight; -1: idle
	intended time.Time // when that request was due to start
	writable bool      // waiting to write
}

func newDriver(ctx context.Context, cfg Config) (*driver, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	d := &driver{epoll: epoll}
	for range cfg.Connections {
		if err := d.connect(ctx, cfg); err != nil {
			d.close()
			return nil, err
		}
	}
	return d, nil
}

func (d *driver) connect(ctx context.Context, cfg Config) error {
	s, err := dialSocket(ctx, cfg.Addr, cfg.TLS)
	if err != nil {
		return err
	}
	d.conns = append(d.conns, epollConn{socket: s, request: -1, in: make([]byte, 0, 16<<10)})
	return unix.EpollCtl(d.epoll, unix.EPOLL_CTL_ADD, s.fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(len(d.conns) - 1)})
}

func (d *driver) close() {
	for i := range d.conns {
		unix.Close(d.conns[i].fd)
	}
	unix.Close(d.epoll)
}

// epollRun is one run of the driver.
type epollRun struct {
	*driver
	plan *Plan
	schedule
	sent    int // requests started, and the number of the next
	idle    []int
	busy    int
	now     time.Time
	replies int64
	res     Result
}

// run sends the requests of plan on the schedule p, and waits for the replies.
func (d *driver) run(ctx context.Context, plan *Plan, p schedule) (Result, error) {
	// The thread's default timer slack of 50 µs would be measured as latency. Where prctl is refused,
	// latencies come out larger, never smaller.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	r := &epollRun{driver: d, plan: plan, schedule: p, now: p.start, res: Result{Latency: newHistogram()}}
	for i := range d.conns {
		r.idle = append(r.idle, i)
	}
	if err := r.loop(ctx); err != nil {
		return Result{}, err
	}
	r.res.Elapsed, r.res.sent = r.now.Sub(p.measure), r.sent
	return r.res, nil
}

func (r *epollRun) loop(ctx context.Context) error {
	events := make([]unix.EpollEvent, len(r.conns))
	for {
		wait, err := r.startDue()
		if err != nil {
			return err
		}
		if r.busy == 0 && r.finished() {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if r.now.After(r.stop.Add(drainTime)) {
			return fmt.Errorf("%d replies missing %v after the last request: %w", r.busy, drainTime, ErrBusy)
		}
		n, err := epollWait(r.epoll, events, wait)
		if err != nil {
			return fmt.Errorf("epoll: %w", err)
		}
		for _, e := range events[:n] {
			if err := r.serve(int(e.Fd), e.Events); err != nil {
				return err
			}
		}
		r.now = time.Now()
		if r.ended != nil && r.ended.Load() {
			r.stop, r.ended = r.now, nil
		}
	}
}

// finished reports whether no request is left to start. In an open run, every request that was
// due before stop is started, however late.
func (r *epollRun) finished() bool {
	next := r.now
	if r.interval > 0 {
		next = r.start.Add(time.Duration(r.sent) * r.interval)
	}
	return !next.Before(r.stop) || r.limit > 0 && r.sent >= r.limit
}

// idleWait is how long to wait when nothing is going to be due.
const idleWait = 100 * time.Millisecond

// startDue starts the due requests while there are idle connections. It returns the time until
// the next request is due.
func (r *epollRun) startDue() (wait time.Duration, err error) {
	for len(r.idle) > 0 && !r.finished() {
		intended := r.now
		if r.interval > 0 {
			intended = r.start.Add(time.Duration(r.sent) * r.interval)
			if wait := intended.Sub(r.now); wait > 0 {
				return wait, nil
			}
		}
		c := r.idle[len(r.idle)-1]
		r.idle = r.idle[:len(r.idle)-1]
		if err := r.begin(c, intended); err != nil {
			return 0, err
		}
	}
	return idleWait, nil
}

func (r *epollRun) begin(conn int, intended time.Time) error {
	c := &r.conns[conn]
	var request []byte
	c.request, request = r.plan.request(&c.built, r.first+r.sent)
	c.intended = intended
	out, err := c.encode(request)
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	c.out, c.in = out, c.in[:0]
	r.sent++
	r.busy++
	return r.write(conn)
}

// serve handles the epoll events of one connection.
func (r *epollRun) serve(conn int, events uint32) error {
	if events&unix.EPOLLOUT != 0 {
		if err := r.write(conn); err != nil {
			return err
		}
	}
	if events&(unix.EPOLLIN|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		return r.read(conn)
	}
	return nil
}

func (r *epollRun) write(conn int) error {
	c := &r.conns[conn]
	for len(c.out) > 0 {
		n, err := unix.Write(c.fd, c.out)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			return fmt.Errorf("write: %w", err)
		}
		c.out = c.out[n:]
	}
	if writable := len(c.out) > 0; writable != c.writable {
		c.writable = writable
		event := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(conn)}
		if writable {
			event.Events |= unix.EPOLLOUT
		}
		return unix.EpollCtl(r.epoll, unix.EPOLL_CTL_MOD, c.fd, &event)
	}
	return nil
}

func (r *epollRun) read(conn int) error {
	c := &r.conns[conn]
	if len(c.in) == cap(c.in) {
		c.in = append(make([]byte, 0, 2*cap(c.in)), c.in...)
	}
	n, err := c.receive(c.in[len(c.in):cap(c.in)])
	if errors.Is(err, unix.EAGAIN) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	if c.request < 0 {
		return errors.New("read: bytes that nobody asked for")
	}
	c.in = c.in[:len(c.in)+n]
	size, err := r.plan.Frame(c.in)
	if size == 0 && err == nil && c.tls != nil {
		return r.read(conn) // TLS may hold further records, of which epoll knows nothing
	}
	if size == 0 || err != nil {
		return err
	}
	if size != len(c.in) {
		return fmt.Errorf("read: %d bytes too many", len(c.in)-size)
	}
	return r.done(conn)
}

// done handles a complete reply. In a closed run, it sends the next request immediately.
func (r *epollRun) done(conn int) error {
	c := &r.conns[conn]
	r.now = time.Now()
	r.busy--
	check := r.replies%int64(r.every) == 0
	r.replies++
	if check && r.plan.Check != nil {
		if err := r.plan.Check(c.request, c.in); err != nil {
			return fmt.Errorf("check reply: %w", err)
		}
		r.res.Checked++
	}
	if !r.now.Before(r.measure) {
		r.res.Requests++
		r.res.Items += int64(r.plan.Items)
		r.res.Latency.RecordValue(min(int64(r.now.Sub(c.intended)), int64(time.Minute)))
	}
	c.request = -1
	if r.interval == 0 && !r.finished() {
		return r.begin(conn, r.now)
	}
	r.idle = append(r.idle, conn)
	return nil
}

// epollWait waits for events. For short waits it calls ppoll on the epoll descriptor, because
// epoll_wait has a resolution of only a millisecond.
func epollWait(epoll int, events []unix.EpollEvent, wait time.Duration) (int, error) {
	timeout := int(wait / time.Millisecond)
	if wait < idleWait {
		ts := unix.NsecToTimespec(int64(wait))
		_, err := unix.Ppoll([]unix.PollFd{{Fd: int32(epoll), Events: unix.POLLIN}}, &ts, nil)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return 0, err
		}
		timeout = 0
	}
	n, err := unix.EpollWait(epoll, events, timeout)
	if errors.Is(err, unix.EINTR) {
		return 0, nil
	}
	return n, err
}
