//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

var (
	siteNodes = []string{"n1", "n2", "n3"}
	siteRoles = []string{"operator", "custodian-1", "custodian-2", "custodian-3", "access-1", "access-2", "auditor"}
)

// site is what a reader of docs/operate/production.md has: three fresh servers, and a fourth called
// monitor. Each person has a home on that one.
type site struct {
	t            *testing.T
	page         *Runbook
	network      *Network
	servers      map[string]*Server
	monitor      *Server
	stalls       *stallWatcher
	placeholders map[string]string // what the reader puts in for a word in capitals
}

func newSite(t *testing.T, page *Runbook, debian string) *site {
	s := &site{t: t, page: page, network: NewNetwork(t), servers: map[string]*Server{}, placeholders: map[string]string{}}
	for _, name := range append([]string{"monitor"}, siteNodes...) {
		s.servers[name] = NewServer(t, s.network.Host(name), debian)
	}
	s.monitor = s.servers["monitor"]
	Boot(append(s.nodes(), s.monitor)...)
	s.copyPackage(s.monitor)
	s.monitor.Do(`dpkg -i cloakroom_*.deb; mkdir -p .ssh; ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519; printf "User deploy\nStrictHostKeyChecking accept-new\n" >.ssh/config`)
	for _, server := range s.nodes() {
		s.provision(server)
	}
	return s
}

func (s *site) nodes() []*Server { return []*Server{s.servers["n1"], s.servers["n2"], s.servers["n3"]} }

// provision lets the operator log in, and brings the package. The servers share a kernel, which counts
// locked memory by user id, so each takes the ids of its system users from another range.
func (s *site) provision(server *Server) {
	server.Receive(s.monitor.Path(".ssh/id_ed25519.pub"), "authorized_keys")
	server.Do(`useradd -m deploy; install -D -t ~deploy/.ssh authorized_keys; echo "deploy ALL=NOPASSWD: ALL" >/etc/sudoers.d/deploy
		chmod 440 /etc/sudoers.d/deploy
		echo "SYS_UID_MAX $(hostname | tr -d n)90" >>/etc/login.defs`)
	s.copyPackage(server)
}

func (s *site) copyPackage(server *Server) {
	debs, _ := filepath.Glob(filepath.Join(os.Getenv("DIST"), "cloakroom_*_"+runtime.GOARCH+".deb"))
	if len(debs) != 1 {
		s.t.Fatalf("DIST has %d packages for this machine, want one", len(debs))
	}
	s.placeholders["VERSION_ARCH"] = strings.TrimSuffix(strings.TrimPrefix(filepath.Base(debs[0]), "cloakroom_"), ".deb")
	server.Receive(debs[0], filepath.Base(debs[0]))
	server.Receive(filepath.Join(os.Getenv("DIST"), "SHA256SUMS"), "SHA256SUMS")
}

func (s *site) showJournals() {
	for _, name := range siteNodes {
		if s.t.Failed() {
			journal, _, _ := s.servers[name].Try("journalctl -u cloakroom -n 30 -o short-precise")
			s.t.Logf("the journal of %s ends:\n%s", name, journal)
		}
	}
}

// home returns where a machine's root or a person works.
func (s *site) home(actor string) (*Server, string) {
	if server := s.servers[actor]; server != nil {
		return server, rootHome
	}
	return s.monitor, "/home/" + actor
}

var capitals = regexp.MustCompile(`[A-Z][A-Z0-9_-]*\b`)

// try runs a script for an actor, whose exported variables last until the next.
func (s *site) try(actor, script string) (stdout, stderr string, code int) {
	s.placeholders["ROLE"] = actor
	script = capitals.ReplaceAllStringFunc(script, func(word string) string {
		if filled := s.placeholders[word]; filled != "" {
			return filled
		}
		return word
	})
	server, home := s.home(actor)
	return server.Try(fmt.Sprintf("HOME=%s; mkdir -p ~; cd; touch .exports; . ./.exports\n%s\nexport -p >~/.exports", home, script))
}

func (s *site) do(actor, script string) string {
	s.t.Helper()
	stdout, stderr, code := s.try(actor, script)
	if code != 0 {
		s.t.Fatalf("%s:\n%s\nexit code %d\n%s%s", actor, script, code, stdout, stderr)
	}
	return stdout + stderr
}

// await repeats a script until it succeeds.
func (s *site) await(actor, script string) {
	s.t.Helper()
	Await(s.t, 2*defaultTimeout, func() error {
		if stdout, stderr, code := s.try(actor, script); code != 0 {
			return fmt.Errorf("%s: %s\nexit code %d\n%s%s", actor, script, code, stdout, stderr)
		}
		return nil
	})
}

func actorsOf(b Block) []string {
	switch b.Actors {
	case "each node":
		return siteNodes
	case "each person":
		return siteRoles
	}
	return strings.Split(b.Actors, " and ")
}

// follow runs a block of the page, and returns what it printed.
func (s *site) follow(heading string, n int) string {
	s.t.Helper()
	return s.enter(s.page.Take(s.t, heading, n))
}

func (s *site) enter(b Block) (out string) {
	s.t.Helper()
	begun := time.Now()
	for _, actor := range actorsOf(b) {
		out += s.do(actor, b.Script)
	}
	s.t.Logf("%s, %s: %v", b.Heading, b.Actors, time.Since(begun).Round(time.Millisecond))
	return out
}

// send copies the files that match a pattern from one actor's home to another's.
func (s *site) send(from, pattern, to string) {
	s.t.Helper()
	s.do(to, "") // makes the home
	sender, here := s.home(from)
	receiver, there := s.home(to)
	files, _ := filepath.Glob(sender.Path(filepath.Join(here, pattern)))
	if len(files) == 0 {
		s.t.Fatalf("%s has no %s", from, pattern)
	}
	for _, file := range files {
		receiver.Receive(file, filepath.Join(there, filepath.Base(file)))
	}
}

// find returns the last match of a pattern's group in what a command printed.
func (s *site) find(out, pattern string) string {
	s.t.Helper()
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(out, -1)
	if found == nil {
		s.t.Fatalf("nothing matches %s in:\n%s", pattern, out)
	}
	return found[len(found)-1][len(found[0])-1]
}

// startLoad starts clients with the token in the operator's worker.token.
func (s *site) startLoad() *Load {
	f := NewFleet(s.t, "", s.network)
	token := strings.TrimSpace(s.do("operator", "cat worker.token"))
	s.stalls = watchStalls(s.t)
	load := f.StartLoadWithoutBalancer(token, 4, 20*time.Millisecond, []*Node{f.Node("n1"), f.Node("n2"), f.Node("n3")})
	load.awaitRequests(s.t, 100)
	return load
}

// finish stops the clients, and checks what they were told.
func (s *site) finish(load *Load) {
	s.t.Helper()
	tally := load.Stop()
	s.t.Logf("%d requests about %d people, %d failed, the slowest took %v", tally.Requests, tally.Subjects, len(tally.Failed), tally.Slowest)
	s.stalls.checkFailures(s.t, load, "in all", LoadStats{})
	report(s.t, "wrong", append(tally.Wrong, load.Verify()...))
}

func (s *site) powerCut() {
	for _, server := range s.nodes() {
		server.CutPower()
	}
	Boot(s.nodes()...)
}
