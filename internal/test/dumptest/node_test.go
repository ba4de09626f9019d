package dumptest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"cloakroom/internal/people"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/server"
)

var (
	keepCores = flag.String("keep-cores", "", "folder to keep core files in")
	showFinds = flag.Int("show-finds", 3, "places of each kind to show the memory around")
)

// nodeProgram is the package of the program that is dumped.
const nodeProgram = "cloakroom/cmd/cloakroom"

// programs holds the path of the program, which the first test builds.
var programs struct {
	sync.Mutex
	folder string
}

// buildNode builds the release program with this test's hooks, and returns its path.
func buildNode(t *testing.T) string {
	t.Helper()
	programs.Lock()
	defer programs.Unlock()
	if programs.folder == "" {
		folder, err := os.MkdirTemp("", "cloakroom-dumptest-")
		must(t, err)
		programs.folder = folder // TestMain removes it
	}
	program := filepath.Join(programs.folder, "cloakroom")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-tags", "dumptest", "-trimpath", "-ldflags", "-w", "-o", program, nodeProgram)
	build.Env = append(os.Environ(), "GOEXPERIMENT=runtimesecret", "CGO_ENABLED=0", "GOGC=400") // GOGC makes the compiler faster
	server.MustRun(t, build)
	return program
}

// devNode is a dev process under test, of one node or several.
type devNode struct {
	*server.Server
	program string
	socket  string   // control socket; only with several nodes
	urls    []string // of its nodes
	turn    atomic.Uint64
	client  *http.Client
	log     *server.Buffer // key log of its TLS connections
	ask     *os.File
	told    *bufio.Reader
}

// url returns the URL of each node in turn.
func (n *devNode) url() string { return n.urls[n.turn.Add(1)%uint64(len(n.urls))] }

// devToken is on the node's command line, and so always in a dump. The measurement counts strangeToken, which the load sends too.
const devToken, strangeToken = "dump-test-token", "Vq7xKd2mZp9RwLc4HtB8nYs3JfG6uEa5"

// nodeMode says how the process runs.
type nodeMode struct {
	tls   bool
	nodes int  // 0: one
	leak  bool // it leaks names and keys on purpose

	flags []string // further flags of dev
}

func startNode(t *testing.T, program string, mode nodeMode) *devNode {
	t.Helper()
	askRead, askWrite := pipe(t)
	tellRead, tellWrite := pipe(t)
	mode.nodes = max(mode.nodes, 1)
	addrs := freeAddrs(t, mode.nodes)
	args := []string{program, "dev", "--listen", addrs[0], "--token", devToken, "--people", "0", "--nodes", strconv.Itoa(mode.nodes), "--dump-test-keys"}
	args = append(args, mode.flags...)
	n := &devNode{program: program, log: new(server.Buffer), ask: askWrite, told: bufio.NewReader(tellRead)}
	scheme := "http"
	if mode.tls {
		args, scheme = append(args, "--tls", "--ca-out", filepath.Join(t.TempDir(), "ca.pem")), "https"
	}
	if mode.leak {
		args = append(args, "--dump-test-leak")
	}
	if mode.nodes > 1 {
		n.socket = filepath.Join(t.TempDir(), "s")
		args = append(args, "--control", n.socket)
	}
	for _, addr := range addrs {
		n.urls = append(n.urls, scheme+"://"+addr)
	}
	child, err := server.Start(t.Context(), server.Config{Name: "node", Command: args, Addr: addrs[0], Files: []*os.File{askRead, tellWrite}})
	must(t, err)
	t.Cleanup(child.Stop)
	askRead.Close()
	tellWrite.Close()
	// The certificate is the node's own, made a moment ago, on loopback.
	transport := &http.Transport{MaxIdleConnsPerHost: loadWorkers, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, KeyLogWriter: n.log}}
	n.Server, n.client = child, &http.Client{Transport: transport, Timeout: time.Minute}
	return n
}

func freeAddrs(t *testing.T, n int) []string {
	t.Helper()
	addrs, err := ports.Free(n)
	must(t, err)
	return addrs
}

// command sends a command to a process with several nodes.
func (n *devNode) command(t *testing.T, args ...string) {
	t.Helper()
	server.MustRun(t, exec.CommandContext(t.Context(), n.program, append([]string{"dev", "--control", n.socket}, args...)...))
}

func pipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

// keys asks the node for all raw keys it has by now.
func (n *devNode) keys(t *testing.T) []Key {
	t.Helper()
	if _, err := io.WriteString(n.ask, "keys\n"); err != nil {
		t.Fatal(err)
	}
	var keys []Key
	seen := map[string]bool{}
	for {
		line, err := n.told.ReadString('\n')
		must(t, err)
		if line == "end\n" {
			break
		}
		text, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		if seen[text] { // nodes of a cluster have most of their keys in common
			continue
		}
		seen[text] = true
		b, err := hex.DecodeString(text)
		must(t, err)
		for i := range b {
			b[i] = ^b[i]
		}
		keys = append(keys, Key{name, b})
	}
	if len(keys) < 8 {
		t.Fatalf("the node told of %d keys", len(keys))
	}
	return keys
}

const (
	loadWorkers = 16
	// stored is how many people a node holds before the load begins.
	stored = 10_000
	// deposited bounds the further people that the load deposits; all of
	// them are searched for.
	deposited = 20_000
	// firstRefused is the number of the first person whose deposit is refused.
	firstRefused = stored + deposited
	refusals     = 5_000
)

// searched returns the patterns for everybody who may have been in the node,
// and its keys.
func searched(crowd *people.People, keys []Key) *Patterns {
	p := new(Patterns)
	names := p.Class("names", Window)
	for i := range uint64(firstRefused + refusals) {
		p.Add(names, crowd.Infix(i))
	}
	p.Add(names, bytes.ToLower(crowd.Marker())) // as search folds it
	p.Add(p.Class("names: a phone number", len(localNumber)), []byte(localNumber))
	AddForms(p, "names", crowd.Marker())
	AddKeys(p, keys)
	return p
}

// dumpResult is what the dumps of one node held.
type dumpResult struct {
	memory  []string // findings that fail the test
	flight  []string // names while requests were under way
	bodies  int      // how many names those are
	strange [][]byte // AES keys that are neither ours nor of TLS
}

// When a dump is taken.
const (
	underReads = "under reads"
	underAll   = "under all requests"
	afterLoad  = "after load"
)

// oneBody is how many names the 4 KiB of net/http's buffer can hold.
const oneBody = 100

// add records the findings of one class. A name is excused if it belongs to a response that is being
// encrypted or, during writes, to an incoming body. net/http holds the first 4 KiB of a body until all
// of it has arrived, which takes microseconds unless the client is slow.
//
// A thread normally holds the response that it encrypts, unless the runtime has just descheduled the
// goroutine between the copy and the encryption. That is rare enough to excuse one record, but never
// two. A record that was really left behind would also be in the next dump, after the load.
func (v *dumpResult) add(found *Found, c Count, when string, secure bool) {
	finding := when + ": " + c.String()
	if c.Class == "GHASH key" && when != afterLoad && strings.Contains(os.Getenv("GODEBUG"), "cpu.all=off") {
		v.flight = append(v.flight, finding+", on the stacks of the portable AES-GCM")
		return
	}
	if !strings.HasPrefix(c.Class, "names") || when == afterLoad {
		v.memory = append(v.memory, finding)
		return
	}
	left, records := found.LeftBehind(c)
	if !secure { // there is no record that could explain a name in ordinary memory
		left = c.Runs
	}
	switch {
	case left == 0:
		v.flight = append(v.flight, finding+", all in the hands of a thread")
	case secure && records == 1:
		v.flight = append(v.flight, finding+", one record waiting for a thread")
	case when == underAll:
		v.flight = append(v.flight, finding)
		v.bodies += left
	default:
		v.memory = append(v.memory, fmt.Sprintf("%s, %d of them left behind", finding, left))
	}
}

// dumpUnderLoad dumps a node under mixed load, under reads only, and when idle. Dumps are large and
// slow, so it takes fewer of a process with several nodes and of a leaky node.
func dumpUnderLoad(t *testing.T, program string, mode nodeMode) (v dumpResult) {
	t.Helper()
	node := startNode(t, program, mode)
	skipWithoutSecretPages(t, node.Log()) // the log keeps only its end
	crowd, err := people.New(people.Config{Seed: 77, Marked: true})
	must(t, err)
	storePeople(t, node, crowd)
	if mode.nodes > 1 { // keys pass from node to node, and the state as a snapshot
		node.command(t, "kill", "1")
		node.command(t, "restart", "1")
	}
	skipWithoutSecretPages(t, node.Log())
	var dumps []dump // searched only at the end, when the load no longer takes the CPU
	for _, phase := range []struct {
		when  string
		kinds []kind
		dump  bool
	}{{underAll, allKinds, mode.nodes <= 1 && !mode.leak}, {underReads, readKinds, !mode.leak}} {
		ctx, stop := context.WithCancel(t.Context())
		load := startLoad(ctx, node, crowd, phase.kinds)
		load.await(t, 1000)
		if phase.dump {
			dumps = append(dumps, dump{phase.when, dumpOrSkip(t, node.PID(), "node")})
		}
		stop()
		t.Logf("%s: %v", phase.when, load.wait(t))
	}
	node.useSlowField(t, crowd)
	node.client.CloseIdleConnections()
	dumps = append(dumps, dump{afterLoad, dumpOrSkip(t, node.PID(), "node")})
	for _, d := range dumps {
		v.judge(t, node, crowd, d.when, d.core)
	}
	return v
}

type dump struct{ when, core string }

// judge adds the findings of a dump to the verdict, and removes the dump.
func (v *dumpResult) judge(t *testing.T, node *devNode, crowd *people.People, when, core string) {
	t.Helper()
	defer func() {
		if *keepCores == "" {
			os.Remove(core)
		} else if err := os.Rename(core, filepath.Join(*keepCores, strings.ReplaceAll(when, " ", "-"))); err != nil {
			t.Error(err)
		}
	}()
	keys := node.keys(t)
	found, err := ScanCore(core, searched(crowd, keys))
	must(t, err)
	t.Logf("%s: %d MiB in %d segments, %d keys searched for; memory: %v; registers of %d threads: %v",
		when, found.MemoryBytes>>20, found.Segments, len(keys), found.Memory, found.Threads, found.Registers)
	for _, c := range found.Memory {
		v.add(&found, c, when, strings.HasPrefix(node.urls[0], "https"))
		for _, place := range c.Places[:min(len(c.Places), *showFinds)] {
			around, err := Around(core, place.Addr, 128)
			t.Logf("%s: %s: %d bytes at %s, %v", when, c.Class, place.Bytes, around, err)
		}
	}
	v.judgeSchedules(t, node, core, when)
}

// judgeSchedules searches for any AES key schedule. Keys of TLS connections are not protected, and
// only TLS tickets use AES-128. Our keys are AES-256.
func (v *dumpResult) judgeSchedules(t *testing.T, node *devNode, core, when string) {
	t.Helper()
	keys, err := FindSchedules(core)
	must(t, err)
	overTLS := node.socket != "" || strings.HasPrefix(node.urls[0], "https") // nodes use TLS among themselves
	// aeskeyfind is a second opinion. It is slow when TLS has left a thousand keys, and then finds the
	// same as our own search.
	if _, err := exec.LookPath("aeskeyfind"); err == nil && when == afterLoad && !overTLS {
		more, err := FindAESKeys(t.Context(), core)
		must(t, err)
		t.Logf("aeskeyfind: %d keys", len(more))
		keys = append(keys, more...)
	}
	ofTLS, err := TLSKeys(strings.NewReader(node.log.String()))
	must(t, err)
	tickets := 0
	for _, key := range keys {
		switch {
		case slices.ContainsFunc(ofTLS, func(k []byte) bool { return bytes.Equal(k, key) }):
		case len(key) == 16 && overTLS:
			tickets++
		default:
			v.strange = append(v.strange, key)
		}
	}
	t.Logf("%s: %d key schedules, %d TLS keys known, %d other AES-128 keys", when, len(keys), len(ofTLS), tickets)
}

// canDumpAnyProcess reports whether the test may dump a non-dumpable process.
func canDumpAnyProcess(t *testing.T) bool {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	must(t, err)
	_, text, _ := strings.Cut(string(status), "\nCapEff:")
	text, _, _ = strings.Cut(text, "\n")
	effective, err := strconv.ParseUint(strings.TrimSpace(text), 16, 64)
	return err == nil && effective&(1<<unix.CAP_SYS_PTRACE) != 0
}

func requireNodeDump(t *testing.T) {
	t.Helper()
	if !canDumpAnyProcess(t) {
		t.Skip("a node makes itself undumpable: only root, with CAP_SYS_PTRACE, can dump it")
	}
	requireDump(t)
}

// skipWithoutSecretPages skips the test if the node's log says that it has no secret pages.
func skipWithoutSecretPages(t *testing.T, log string) {
	t.Helper()
	if strings.Contains(log, "but root can read them") {
		t.Skip("other processes of this user hold the secret pages that the node needs: make dumps runs this test alone")
	}
}

// No dump contains a name or a key. The test covers HTTP and TLS, one node, and three nodes in one
// process, of which one has died and returned.
func TestNodeDumpHoldsNoSecrets(t *testing.T) {
	requireNodeDump(t)
	program := buildNode(t)
	for name, mode := range map[string]nodeMode{"http": {}, "tls": {tls: true}, "three nodes": {nodes: 3}} {
		t.Run(name, func(t *testing.T) {
			v := dumpUnderLoad(t, program, mode)
			for _, finding := range v.memory {
				t.Error(finding)
			}
			t.Logf("under way: %v", v.flight)
			if v.bodies > oneBody {
				t.Errorf("%d names while bodies came in, more than one body holds", v.bodies)
			}
			if len(v.strange) > 0 {
				t.Errorf("%d AES keys that are not of TLS", len(v.strange))
			}
		})
	}
}

// TestLeakyNodeIsFound leaks on purpose, to show that the test above can fail.
func TestLeakyNodeIsFound(t *testing.T) {
	requireNodeDump(t)
	v := dumpUnderLoad(t, buildNode(t), nodeMode{leak: true})
	for class, how := range map[string]string{
		"names":         "makes strings of them",
		"raw key":       "copies its keys",
		"AES round key": "copies its keys",
	} {
		if !slices.ContainsFunc(v.memory, func(f string) bool { return strings.Contains(f, class) }) {
			t.Errorf("found no %s in a node that %s: %v", class, how, v.memory)
		}
	}
	if len(v.strange) == 0 {
		t.Error("found no key schedule in a node that makes them on the heap")
	}
}

// TestRedisHoldsEveryName counts the same people in a dump of Redis, for the
// record.
func TestRedisHoldsEveryName(t *testing.T) {
	requireDump(t)
	redis, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip("no redis-server on this machine")
	}
	addr := freeAddrs(t, 1)[0]
	_, port, _ := strings.Cut(addr, ":")
	child, err := server.Start(t.Context(), server.Config{Name: "redis", Addr: addr,
		Command: []string{redis, "--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "no"}})
	must(t, err)
	t.Cleanup(child.Stop)
	crowd, err := people.New(people.Config{Seed: 77, Marked: true})
	must(t, err)
	must(t, storeInRedis(t.Context(), addr, crowd, stored))
	core := dumpOrSkip(t, child.PID(), "redis")
	found, err := ScanCore(core, searched(crowd, nil))
	must(t, err)
	t.Logf("Redis with %d people: %v", stored, found.Memory)
	if len(found.Memory) == 0 || found.Memory[0].Runs < stored {
		t.Errorf("got %v, want every one of %d names", found.Memory, stored)
	}
}
