package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// Setting describes the machine and the parameters with which a part was measured.
type Setting struct {
	Build        string  `json:"build"`
	Flags        string  `json:"flags"`
	CPU          string  `json:"cpu"`
	Cores        int     `json:"cores"`
	Kernel       string  `json:"kernel"`
	Go           string  `json:"go"`
	Peer         string  `json:"peer"` // name and version of the server compared with, such as Redis
	People       int     `json:"people"`
	Connections  int     `json:"connections"`
	Rounds       int     `json:"rounds"`
	RoundSeconds float64 `json:"round_seconds"`
}

// minRounds is the fewest rounds whose median ignores one disturbed round.
const minRounds = 3

// check returns an error if figures with this setting must not be published.
func (s Setting) check() error {
	if s.quick() {
		return errors.New("the figures of a quick run mean nothing")
	}
	if s.Rounds < minRounds {
		return fmt.Errorf("it takes at least %d rounds, not %d", minRounds, s.Rounds)
	}
	return nil
}

func (s Setting) quick() bool { return strings.Contains(s.Flags, "-quick=true") }

// origin writes when, with which build and how a part was measured.
func (p *Part) origin(b *bytes.Buffer) {
	s := p.Setting
	fmt.Fprintf(b, "\nMeasured on %s with build %s and %s, on %d cores of %s and Linux %s, by `make bench ARGS=\"-only %s%s\"`.\n",
		p.Started.Format(time.DateOnly), s.Build, s.Go, s.Cores, s.CPU, s.Kernel, p.Scenario, s.Flags)
	if n := p.Noise; n != nil {
		fmt.Fprintf(b, "In the worst minute, the host took %.1f %% of the processors, and other processes %.1f %%.\n", n.Steal, n.Others)
	}
	if s.quick() {
		b.WriteString("**The figures of a quick run mean nothing.**\n")
	}
}

// revision returns the commit from which a program was built. If that is unknown, or files differed from it,
// a hash of the program follows, so that two different builds never have the same name.
func revision(program string) string {
	stamps := map[string]string{}
	if info, err := buildinfo.ReadFile(program); err == nil {
		for _, s := range info.Settings {
			stamps[s.Key] = s.Value
		}
	}
	commit := fmt.Sprintf("%.8s", cmp.Or(stamps["vcs.revision"], "unknown"))
	if stamps["vcs.modified"] == "false" {
		return commit
	}
	content, _ := os.ReadFile(program) // starting the program reports any error later
	return fmt.Sprintf("%s+%.4x", commit, sha256.Sum256(content))
}

func describe(ctx context.Context, cfg Config) Setting {
	s := Setting{
		Build:        revision(cfg.Cloakroom),
		Flags:        cfg.Flags,
		CPU:          "an unknown processor",
		Cores:        runtime.NumCPU(),
		Kernel:       "unknown",
		Go:           runtime.Version(),
		Peer:         "no peer",
		People:       cfg.People,
		Connections:  cfg.Connections,
		Rounds:       cfg.Rounds,
		RoundSeconds: cfg.Round.Seconds(),
	}
	info, _ := os.ReadFile("/proc/cpuinfo")
	if model := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); model != nil {
		s.CPU = string(model[1])
	}
	if release, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		s.Kernel, _, _ = strings.Cut(strings.TrimSpace(string(release)), "-")
	}
	if cfg.Peer != "" {
		out, _ := exec.CommandContext(ctx, cfg.Peer, "--version").Output() // starting the peer reports any error later
		s.Peer = peerName(string(out))
	}
	return s
}

// peerName reads the output of --version. The file name does not tell, because Valkey
// also installs itself as redis-server.
func peerName(version string) string {
	if found := regexp.MustCompile(`^(\w+) .*?v=(\S+)`).FindStringSubmatch(version); found != nil {
		return found[1] + " " + found[2]
	}
	return "an unknown peer"
}

// FindPeer returns the path of valkey-server, or else of redis-server, or "".
func FindPeer() string {
	for _, name := range []string{"valkey-server", "redis-server"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}
