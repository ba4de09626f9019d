package node_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// options describes a cluster for [newCluster]. The zero value is one node in memory, without a cluster port.
type options struct {
	nodes  int // they are called n1, n2 and so on
	shards int // default: 2 in memory, and 1 on disk; each costs handshakes and heartbeats

	// disk is a recovery mode: "continuous" or "none". It gives the nodes data folders, and the cluster three
	// shares, of which two unseal a node.
	disk string
	// custodians makes a cluster on disk one of several people, in which a custodian admits each new node.
	// Otherwise it is a single person's, and gets the callers of devConfig and withTwoShops.
	custodians bool
	level      *int                   // of a cluster on disk; default: the newest
	init       func(*node.InitConfig) // changes the founding of a cluster on disk

	config func(*node.Config) // changes the configuration of each node
}

// testCluster is a cluster in this process. The methods of testNode call its first node.
type testCluster struct {
	*testNode
	t       *testing.T
	first   string
	made    *node.Initialised      // nil in memory
	configs map[string]node.Config // for the next start of each node
	nodes   map[string]*testNode   // the latest run of each node, until it is killed
}

// newCluster starts a cluster, and returns when it has settled. The test's cleanup closes it.
func newCluster(t *testing.T, o options) *testCluster {
	t.Helper()
	s := emptyCluster(t, "n1")
	if o.disk != "" {
		s.foundOnDisk(o)
	}
	for i := len(s.nodes); i < max(o.nodes, 1); i++ {
		name := fmt.Sprint("n", i+1)
		switch {
		case o.disk == "":
			cfg := devConfig()
			if o.nodes > 0 {
				joining(s.list(), name, freePort(t))(&cfg)
			}
			cfg.Shards = cmp.Or(o.shards, 2)
			s.run(with(cfg, o.config)).waitReady()
		case o.custodians:
			s.admit(s.join(name, o.config))
		default:
			s.join(name, o.config).waitReady()
		}
	}
	if o.nodes > 1 {
		s.waitSettled()
	}
	return s
}

// mustStart is [newCluster] for one node in memory.
func mustStart(t *testing.T, changes ...func(*node.Config)) *testNode {
	t.Helper()
	return mustStartCluster(t, 0, changes...)[0]
}

// mustStartCluster is [newCluster] for n nodes in memory.
func mustStartCluster(t *testing.T, n int, changes ...func(*node.Config)) []*testNode {
	t.Helper()
	return newCluster(t, options{nodes: n, config: func(cfg *node.Config) { *cfg = with(*cfg, changes...) }}).list()
}

func emptyCluster(t *testing.T, first string) *testCluster {
	return &testCluster{t: t, first: first, configs: map[string]node.Config{}, nodes: map[string]*testNode{}}
}

func (s *testCluster) foundOnDisk(o options) {
	t := s.t
	t.Helper()
	cfg := initConfig(t)
	cfg.Shards, cfg.SinglePerson, cfg.Settings.RecoveryMode = cmp.Or(o.shards, 1), !o.custodians, o.disk
	if o.init != nil {
		o.init(&cfg)
	}
	s.made = mustInit(t, cfg)
	if o.level != nil {
		path := filepath.Join(cfg.Folder, "founding.json")
		text, err := os.ReadFile(path)
		if *o.level == 0 { // that level has no such member
			text = regexp.MustCompile(`,\s*"retention_from": "last_write"`).ReplaceAll(text, nil)
		}
		earlier := strings.NewReplacer(fmt.Sprint(`"level": `, directory.Level), fmt.Sprint(`"level": `, *o.level),
			`"strict": true`, fmt.Sprint(`"strict": `, *o.level > 0))
		s.must(errors.Join(err, os.WriteFile(path, []byte(earlier.Replace(string(text))), 0o600)))
	}
	s.run(with(folderConfig(t, cfg.Name, cfg.Folder), o.config)).waitReady()
	if !o.custodians {
		callers := with(devConfig(), withTwoShops)
		s.must(s.node.Declare(t.Context(), callers.Domains, callers.Principals))
	}
}

// with returns cfg after the changes, of which it skips those that are nil.
func with(cfg node.Config, changes ...func(*node.Config)) node.Config {
	for _, change := range changes {
		if change != nil {
			change(&cfg)
		}
	}
	return cfg
}

func withShards(n int) func(*node.Config) { return func(cfg *node.Config) { cfg.Shards = n } }

func withClock(c *clock) func(*node.Config) { return func(cfg *node.Config) { cfg.Now = c.now } }

func withClockAhead(d time.Duration) func(*node.Config) {
	return func(cfg *node.Config) { cfg.Now = func() time.Time { return time.Now().Add(d) } }
}

func withAuditFile(t *testing.T) func(*node.Config) {
	return func(cfg *node.Config) { cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log") }
}

// listening makes a node listen on another cluster address.
func listening(address string) func(*node.Config) {
	return func(cfg *node.Config) { cfg.Network = &node.Network{Listen: address} }
}

// joining makes a node in memory join the cluster of the others.
func joining(others []*testNode, name, address string) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Name, cfg.Network, cfg.Memory.Limit = name, &node.Network{Listen: address}, 64<<20
		for _, h := range others {
			cfg.Beside = append(cfg.Beside, h.node)
		}
	}
}

// devConfig returns the configuration of a node in memory with one caller who may do everything.
func devConfig() node.Config {
	cfg := node.DevConfig([]byte(allToken))
	cfg.Memory, cfg.LogBudget, cfg.Audit.RingBytes = unlockedMemory(0), 1<<20, 1<<20
	cfg.KeepDumpable = true // the test process is not the node
	return cfg
}

// folderConfig returns the configuration of a node with a data folder.
func folderConfig(t *testing.T, name, folder string) node.Config {
	return node.Config{
		Name: name, Folder: folder, Network: &node.Network{Listen: freePort(t)},
		Memory: unlockedMemory(64 << 20), KeepDumpable: true, LogBudget: 1 << 20,
	}
}

func (s *testCluster) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// list returns the nodes by their names.
func (s *testCluster) list() []*testNode {
	return slices.SortedFunc(maps.Values(s.nodes), func(a, b *testNode) int { return cmp.Compare(a.cfg.Name, b.cfg.Name) })
}

// run starts a node in the background, and remembers its configuration.
func (s *testCluster) run(cfg node.Config) *testNode {
	s.t.Helper()
	h, name := openNode(s.t, cfg).runInBackground(), cmp.Or(cfg.Name, "n1")
	s.configs[name], s.nodes[name] = cfg, h
	if name == s.first {
		s.testNode = h
	}
	return h
}

// start starts a node again. The changes apply to its later starts too.
func (s *testCluster) start(name string, changes ...func(*node.Config)) *testNode {
	s.t.Helper()
	return s.run(with(s.configs[name], changes...))
}

// reconfigure changes what a node is started with the next time.
func (s *testCluster) reconfigure(name string, change func(*node.Config)) {
	s.configs[name] = with(s.configs[name], change)
}

// restart closes a run of a node, and starts it again without a join token.
func (s *testCluster) restart(h *testNode, changes ...func(*node.Config)) *testNode {
	s.t.Helper()
	h.close()
	cfg := h.cfg
	cfg.JoinToken = nil
	return s.run(with(cfg, changes...))
}

// join starts a node with a new data folder and a join token.
func (s *testCluster) join(name string, changes ...func(*node.Config)) *testNode {
	s.t.Helper()
	return s.run(with(s.joinerConfig(name, s.token()), changes...))
}

func (s *testCluster) joinerConfig(name string, token []byte) node.Config {
	cfg := folderConfig(s.t, name, filepath.Join(s.t.TempDir(), name))
	cfg.JoinToken = token
	return cfg
}

// token creates a join token at the first node.
func (s *testCluster) token() []byte {
	s.t.Helper()
	maker := "operator"
	if !s.node.DirectoryView().Operator(maker, 0) {
		maker = "dev"
	}
	var tokens []string
	retryCommand(s.t, func() (err error) {
		tokens, err = s.node.Membership().CreateJoinTokens(s.t.Context(), maker, time.Hour, 1)
		return err
	})
	return []byte(tokens[0])
}

// giveJoinToken creates a join token for the node's next start.
func (s *testCluster) giveJoinToken(name string) {
	s.t.Helper()
	s.reconfigure(name, func(cfg *node.Config) { cfg.JoinToken = s.token() })
}

// admit waits until the node asks for admission, and admits it as a custodian.
func (s *testCluster) admit(h *testNode) {
	s.t.Helper()
	h.waitStage(node.Pending)
	retryCommand(s.t, func() error {
		return s.node.Membership().Admit(s.t.Context(), "custodian-1", h.cfg.Name, h.node.Fingerprint())
	})
	h.waitReady()
}

// kill crashes the nodes at the same time.
func (s *testCluster) kill(names ...string) {
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(s.nodes[name].crash)
		delete(s.nodes, name)
	}
	all.Wait()
}

func (s *testCluster) share(i int) []byte { return []byte(secretText(s.made.Shares[i])) }

// unseal waits until a node is sealed, and gives it two shares.
func (s *testCluster) unseal(h *testNode) *testNode {
	s.t.Helper()
	h.waitStage(node.Sealed)
	return s.giveShares(h)
}

func (s *testCluster) giveShares(h *testNode) *testNode {
	s.t.Helper()
	for i := range 2 {
		if status, err := h.node.Membership().Unseal(s.t.Context(), s.share(i)); err != nil || status.Sealed && i == 1 {
			s.t.Fatalf("unseal: %+v, %v", status, err)
		}
	}
	return h
}

// startSealed starts the first node, and waits until it asks for its keys.
func (s *testCluster) startSealed() *testNode {
	s.t.Helper()
	s.start(s.first).waitStage(node.Sealed)
	return s.testNode
}

// powerCut kills all nodes, calls meanwhile to change their folders, starts them, and unseals one.
func (s *testCluster) powerCut(unsealed string, meanwhile ...func() error) {
	s.t.Helper()
	s.kill(slices.Collect(maps.Keys(s.nodes))...)
	for _, do := range meanwhile {
		s.must(do())
	}
	for name := range s.configs {
		s.start(name)
	}
	s.unseal(s.nodes[unsealed])
	s.waitAllReady()
}

func (s *testCluster) waitAllReady() {
	s.t.Helper()
	for _, h := range s.nodes {
		h.waitReady()
	}
}

func (s *testCluster) waitSettled() {
	s.t.Helper()
	waitSettled(s.t, s.list())
}

// waitSettled waits until the nodes are ready, and every Raft group is fully replicated.
func waitSettled(t *testing.T, nodes []*testNode) {
	t.Helper()
	await(t, "every group is where it should be", func() bool { return settled(nodes) })
}

func settled(nodes []*testNode) bool {
	for _, h := range nodes {
		health := h.node.Health()
		for _, g := range health.Groups {
			if !g.Settled || g.Tolerates < (min(len(nodes), 3)-1)/2 {
				return false
			}
		}
		if !health.Ready {
			return false
		}
	}
	return true
}

// testNode is one run of a node.
type testNode struct {
	t      *testing.T
	node   *node.Node
	cfg    node.Config
	logs   *logBuffer
	url    string
	client *http.Client

	ran    chan struct{} // closed when Run has returned runErr
	runErr error
}

// openNode opens a node and its API server, and does not run it. The test's cleanup closes it.
func openNode(t *testing.T, cfg node.Config) *testNode {
	t.Helper()
	h := &testNode{t: t, cfg: cfg, logs: &logBuffer{}, client: httpClient(t, nil), ran: make(chan struct{})}
	cfg.Logger = slog.New(slog.NewTextHandler(h.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	cfg.SetCarrier(network(t))
	if machine, slow := cfg.FS.(*slowMachine); slow {
		cfg.SetCarrier(stutteringCarrier{network(t), machine})
	}
	cfg.FS = cmp.Or[disk.FS](cfg.FS, unsyncedFS{disk.OS()})
	if cfg.Uptime == nil && inBubble(t) {
		cfg.Uptime = func() time.Duration { return time.Hour + time.Since(bubbleStart) }
	}
	h.node = must[*node.Node](t)(node.Open(t.Context(), cfg))
	t.Cleanup(func() {
		if h.close(); t.Failed() {
			t.Logf("the log of %s:\n%s", h.node.Name(), h.logs)
		}
	})
	h.url = "http://" + serve(t, h.node.Serve)
	return h
}

func (h *testNode) runInBackground() *testNode {
	go func() { // ends with the node
		defer close(h.ran)
		h.runErr = h.node.Run(context.Background())
	}()
	return h
}

func (h *testNode) close() {
	if err := h.node.Close(); err != nil {
		h.t.Errorf("close %s: %v", h.node.Name(), err)
	}
}

func (h *testNode) crash() {
	if err := h.node.Kill(); err != nil {
		h.t.Errorf("kill %s: %v", h.node.Name(), err)
	}
}

// waitRun returns the outcome of the node's start.
func (h *testNode) waitRun() error {
	h.t.Helper()
	select {
	case <-h.ran:
	case <-time.After(time.Minute):
		h.t.Fatalf("%s is still %s", h.node.Name(), h.node.Stage())
	}
	return h.runErr
}

func (h *testNode) waitReady() {
	h.t.Helper()
	if err := h.waitRun(); err != nil {
		h.t.Fatal(err)
	}
}

// waitFailed waits until the node's start fails, and returns the error.
func (h *testNode) waitFailed() error {
	h.t.Helper()
	if h.waitRun() == nil {
		h.t.Fatalf("%s was let in", h.node.Name())
	}
	return h.runErr
}

func (h *testNode) waitStage(want node.Stage) {
	h.t.Helper()
	await(h.t, fmt.Sprint(h.node.Name(), " is ", want), func() bool {
		select {
		case <-h.ran:
			h.t.Fatalf("the start of %s has ended: %v", h.node.Name(), h.runErr)
		default:
		}
		return h.node.Stage() == want
	})
}

func (h *testNode) waitLog(text string) {
	h.t.Helper()
	await(h.t, "the log has "+text, func() bool { return strings.Contains(h.logs.String(), text) })
}

// unsyncedFS skips fsync, because a killed node loses nothing that the kernel has. Tests that lose
// unsynced writes use package disktest.
type unsyncedFS struct{ disk.FS }

type unsyncedFile struct{ disk.File }

func unsynced(f disk.File, err error) (disk.File, error) { return unsyncedFile{f}, err }

func (fs unsyncedFS) Create(name string) (disk.File, error) { return unsynced(fs.FS.Create(name)) }
func (fs unsyncedFS) Edit(name string) (disk.File, error)   { return unsynced(fs.FS.Edit(name)) }
func (unsyncedFS) SyncDir(string) error                     { return nil }
func (unsyncedFile) Sync() error                            { return nil }

// logBuffer is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	all strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}

func (l *logBuffer) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Reset()
}
