package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/test/simnet"
	"cloakroom/internal/ui/probe"
	"cloakroom/node"
)

const (
	siteNodes  = 5
	siteShards = 4
	siteFolder = "/data" // node.data on every machine

	siteRemovalDelay = 2 * time.Second
)

// site is a set of machines, each with its own address and a disk that loses unsynced writes in a power cut.
// Disks and network are in memory, apart from the audit logs. Only the test's goroutine changes a site.
type site struct {
	t        *testing.T
	seed     uint64
	size     int          // the number of nodes that the cluster should have
	backups  *siteBackups // nil unless the cluster keeps people only in memory
	began    time.Time
	net      *simnet.Net
	office   *http.Transport // from the machine of the operator and the application
	made     *node.Initialised
	machines []*siteMachine
	events   []siteEvent // by time
	running  sync.WaitGroup
	steps    logBuffer
	logFile  string
	logs     logBuffer // of all nodes

	apis atomic.Pointer[[]*client.Client] // one for each machine
}

// siteEvent is something that will happen, whatever the operator is doing.
type siteEvent struct {
	at time.Time
	do func()
}

type siteMachine struct {
	name, ip  string
	disk      *disktest.FS
	offSince  time.Time // zero while it has power
	neverBack bool      // it has lost its power for good, which the operator cannot know
	loads     bool      // its configuration has recovery.backups
	shares    []string  // its share files
	token     []byte    // the join token file
	run       *siteRun  // the latest since the power came; may be nil
	resume    func()    // ends a stall; nil without one
	probe     *probe.Probe
	api       *client.Client
	auditFile string      // a real file, which goes with the node's folder
	starts    []time.Time // of all its runs
}

// siteRun is the process of a node.
type siteRun struct {
	newMember bool // it was started to join under a name that no member has

	node   *node.Node // nil if it could not be opened
	began  time.Time
	host   *simnet.Host
	kill   context.CancelFunc
	signal context.CancelFunc // begins a stop in order
	ended  chan struct{}

	why, hint string // the exit message; set before ended is closed
	signaled  bool
	unsaved   error // what a stop in order has reported; set before ended is closed
}

// newSite starts the first node. With backups, the cluster keeps people only in memory, and that node loads them.
func newSite(t *testing.T, seed uint64, size int, backups *siteBackups) *site {
	s := &site{t: t, seed: seed, size: size, backups: backups, began: time.Now()}
	s.net = must[*simnet.Net](t)(simnet.New(simnet.Config{Seed: seed}))
	s.logFile = filepath.Join(t.ArtifactDir(), "nodes.log")
	office := must[*simnet.Host](t)(s.net.Start("127.0.1.1"))
	s.office = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return office.Dial(ctx, address) }}
	t.Cleanup(func() {
		s.cutPower(s.machines...)
		office.Crash(simnet.Reset)
		s.running.Wait()
		s.report()
	})

	first := s.addMachine()
	cfg := initConfig(t)
	cfg.Folder, cfg.FS, cfg.Shards = siteFolder, first.disk, siteShards
	cfg.Settings.RecoveryMode, cfg.Settings.DeadAfterSec = "continuous", 10
	if backups != nil {
		cfg.Settings.RecoveryMode = "none"
		cfg.Settings.HandoverSec = uint32(backups.window.Seconds())
		first.loads = !backups.none
	}
	s.made = mustInit(t, cfg)
	if backups != nil && backups.window > 0 {
		first.shares = s.writeShares()
	}
	s.start(first)
	await(t, "the first node is ready", first.ready)
	s.must(first.run.node.Declare(t.Context(), nil, devConfig().Principals))
	return s
}

// writeShares returns files with enough shares for an unseal.
func (s *site) writeShares() (files []string) {
	for _, share := range s.made.Shares[:2] {
		file := filepath.Join(s.t.TempDir(), "share")
		s.must(os.WriteFile(file, []byte(secretText(share)), 0o600))
		files = append(files, file)
	}
	return files
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// random returns the seed's numbers for one purpose, so that they do not depend on how many the others have drawn.
func (s *site) random(purpose uint64) *rand.Rand { return rand.New(rand.NewPCG(s.seed, purpose)) }

// note adds a line to the steps of this run.
func (s *site) note(format string, args ...any) {
	line := fmt.Sprintf("%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
	_, _ = io.WriteString(io.MultiWriter(&s.steps, &s.logs), line) // never fails
}

// report prints the steps, and saves the nodes' logs, which are too long to print. The flag -artifacts keeps that file.
func (s *site) report() {
	s.t.Logf("the steps:\n%s", &s.steps)
	s.must(os.WriteFile(s.logFile, []byte(s.logs.String()), 0o600))
}

// after schedules an event.
func (s *site) after(d time.Duration, do func()) {
	s.events = append(s.events, siteEvent{time.Now().Add(d), do})
	slices.SortStableFunc(s.events, func(a, b siteEvent) int { return a.at.Compare(b.at) })
}

// pass lets time pass, and the events happen that are due.
func (s *site) pass(d time.Duration) { s.during(func() { <-time.After(d) }) }

// during lets the events happen that are due while a call blocks.
func (s *site) during(call func()) {
	done := make(chan struct{})
	s.running.Go(func() { // every call has a timeout
		defer close(done)
		call()
	})
	for len(s.events) > 0 {
		select {
		case <-done:
			return
		case <-time.After(time.Until(s.events[0].at)):
			next := s.events[0]
			s.events = s.events[1:]
			next.do()
		}
	}
	<-done
}

// call makes a request, while the events go on.
func (s *site) call(timeout time.Duration, request func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	s.during(func() { err = request(ctx) })
	return err
}

// addMachine returns a new machine with power and an empty disk.
func (s *site) addMachine() *siteMachine {
	number := len(s.machines) + 1
	m := &siteMachine{name: fmt.Sprint("n", number), ip: fmt.Sprint("127.0.2.", number), disk: disktest.New()}
	token := must[client.Token](s.t)(client.NewToken([]byte(allToken)))
	connect := func(port string, token client.Token) *client.Client {
		cfg := client.Config{Addr: "http://" + m.ip + port, Token: token, Transport: s.office, Retries: -1}
		c := must[*client.Client](s.t)(client.New(cfg))
		s.t.Cleanup(c.Close)
		return c
	}
	m.probe = &probe.Probe{Addr: "http://" + m.ip + ":8201", Public: connect(":8201", client.Token{}), Operator: connect(":8201", token)}

	var apis []*client.Client
	if known := s.apis.Load(); known != nil {
		apis = slices.Clone(*known)
	}
	m.api = connect(":8200", token)
	apis = append(apis, m.api)
	s.apis.Store(&apis)
	s.machines = append(s.machines, m)
	return m
}

// where returns the machines that meet a condition.
func (s *site) where(met func(*siteMachine) bool) []*siteMachine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *siteMachine) bool { return !met(m) })
}

// named returns the machines whose names are in a text.
func (s *site) named(text string) []*siteMachine {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,;:`", r) })
	return s.where(func(m *siteMachine) bool { return slices.Contains(words, m.name) })
}

func (m *siteMachine) String() string { return m.name }
func (m *siteMachine) powered() bool  { return m.offSince.IsZero() }
func (m *siteMachine) ready() bool    { return m.runs() && m.run.node.Stage() == node.Ready }
func (m *siteMachine) exited() bool   { return m.run != nil && !m.runs() && !m.run.signaled }

func (m *siteMachine) runs() bool {
	if m.run == nil {
		return false
	}
	select {
	case <-m.run.ended:
		return false
	default:
		return true
	}
}

// start does what `node run` does.
func (s *site) start(m *siteMachine) {
	cfg := folderConfig(s.t, m.name, siteFolder)
	cfg.Network.Listen, cfg.FS, cfg.JoinToken = m.ip+":8202", m.disk, slices.Clone(m.token)
	if !m.hasJoined() {
		m.auditFile = filepath.Join(s.t.TempDir(), "audit.log")
	}
	m.starts = append(m.starts, time.Now())
	cfg.AuditFile = m.auditFile
	cfg.ShareFiles = m.shares
	cfg.RemovalDelay = siteRemovalDelay
	cfg.Uptime = func() time.Duration { return time.Hour + time.Since(s.began) }
	var logs io.Writer = &s.logs
	if s.backups != nil {
		logs = io.MultiWriter(logs, s.backups)
	}
	cfg.Logger = slog.New(slog.NewTextHandler(logs, nil)).With("on", m.name)
	if m.loads {
		s.backups.configure(&cfg)
	}
	ctx, kill := context.WithCancel(context.Background())
	serving, signal := context.WithCancel(ctx)
	r := &siteRun{began: time.Now(), host: must[*simnet.Host](s.t)(s.net.Start(m.ip)), kill: kill, signal: signal, ended: make(chan struct{})}
	cfg.SetCarrier(r.host)
	m.run = r

	var err error
	if r.node, err = node.Open(ctx, cfg); err != nil {
		r.why, r.hint = err.Error(), (&nodeexit.Error{Err: err}).Hint()
		if errors.Is(err, node.ErrNone) {
			r.hint = nodeexit.NoFolderHint
		}
		r.host.Crash(simnet.Reset)
		close(r.ended)
		return
	}
	s.must(r.node.ServeOperators(socketListener{must[net.Listener](s.t)(r.host.Listen(":8201"))}))
	s.must(r.node.Serve(must[net.Listener](s.t)(r.host.Listen(":8200"))))
	job := s.startJob(ctx, m)
	s.running.Go(func() { // ends with kill, or when the node exits
		defer close(r.ended)
		defer r.host.Crash(simnet.Reset)
		defer job.end()
		exit := serveUntilExit(serving, r.node)
		if serving.Err() != nil && ctx.Err() == nil {
			r.unsaved = prepareStopInOrder(ctx, r.node, job)
		}
		switch {
		case ctx.Err() != nil:
			_ = r.node.Kill() // its network and its disk may be gone
			return
		case serving.Err() != nil:
			s.note("%s stops in order: %v", m, r.unsaved)
		default:
			r.why, r.hint = exit.Error(), exit.Hint()
			s.note("%s exits: %s", m, r.why)
		}
		_ = r.node.Close() // the power may fail meanwhile
	})
}

// serveUntilExit runs a node, and returns why it exits, or nil when ctx ends.
func serveUntilExit(ctx context.Context, n *node.Node) *nodeexit.Error {
	if err := n.Run(ctx); err != nil {
		return &nodeexit.Error{Err: err, Removed: n.Stage() == node.Removed, Joining: n.Stage() == node.Joining}
	}
	select {
	case <-ctx.Done():
		return nil
	case <-n.Gone():
		return &nodeexit.Error{Err: n.WhyGone(), Removed: !errors.Is(n.WhyGone(), cloakroom.ErrConflict)}
	}
}

// prepareStopInOrder does what a node does between SIGTERM and its close. ctx ends if it is killed meanwhile.
func prepareStopInOrder(ctx context.Context, n *node.Node, job *backupJob) error {
	save := job.beforeStop(ctx)
	n.AwaitOthers(ctx)
	n.Leave(0)
	ctx, cancel := context.WithTimeout(ctx, 50*time.Second)
	defer cancel()
	return n.AwaitBackup(ctx, save)
}

// terminate sends SIGTERM to a node that runs. The event then happens once it has ended, unless it was killed.
func (s *site) terminate(m *siteMachine, then func()) {
	r := m.run
	s.note("%s gets SIGTERM", m)
	r.signaled = true
	r.signal()
	var poll func()
	poll = func() {
		switch {
		case m.run != r:
		case m.runs():
			s.after(100*time.Millisecond, poll)
		default:
			m.run = nil
			then()
		}
	}
	poll()
}

// socketListener passes for a unix socket, on which the operator port needs no TLS.
type socketListener struct{ net.Listener }

func (socketListener) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: "operator"} }

// stop ends the node's process, if there is one.
func (s *site) stop(m *siteMachine) {
	if m.run == nil {
		return
	}
	m.endStall()
	m.run.kill()
	<-m.run.ended
	m.run = nil
}

// stall holds up all that a machine sends, receives and writes, until endStall.
func (s *site) stall(m *siteMachine) {
	if !m.runs() || m.resume != nil {
		return
	}
	s.note("%s stalls", m)
	resumed := make(chan struct{})
	m.disk.Before(func(disktest.Op) error { <-resumed; return nil })
	s.net.Pause(m.ip)
	m.resume = func() {
		s.note("%s no longer stalls", m)
		close(resumed)
		s.net.Resume(m.ip)
	}
}

func (m *siteMachine) endStall() {
	if m.resume != nil {
		m.resume()
		m.resume = nil
	}
}

// cutPower switches machines off at the same moment. Their disks keep a random part of the unsynced writes.
func (s *site) cutPower(machines ...*siteMachine) {
	for _, m := range machines {
		if m.run != nil {
			m.run.host.Crash(simnet.Silent) // first, so that no later write is acknowledged
		}
	}
	keep := disktest.Some(s.random(uint64(time.Since(s.began))).IntN)
	for _, m := range machines {
		m.disk = m.disk.Crash(len(m.disk.Ops()), keep)
		if m.run != nil {
			m.run.kill()
		}
		m.endStall()
		m.run = nil
		if m.powered() {
			m.offSince = time.Now()
		}
	}
}

// copyFolder copies a folder between two disks.
func (s *site) copyFolder(from *disktest.FS, dir string, to *disktest.FS, target string) {
	from = from.Clone()
	for _, name := range from.Files() {
		rest, inside := strings.CutPrefix(name, dir+"/")
		if !inside {
			continue
		}
		s.must(to.MkdirAll(path.Dir(path.Join(target, rest))))
		file, err := to.Create(path.Join(target, rest))
		s.must(err)
		_, err = file.Write(must[[]byte](s.t)(from.ReadFile(name)))
		s.must(errors.Join(err, file.Close()))
	}
}
