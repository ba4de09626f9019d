package lint

import (
	"go/ast"
	"slices"
	"strings"
)

// restriction lists the names of a standard package that the packages under cluster may not use.
// They must get clock, network, file system, randomness and logger through their Config, which
// keeps simulation and fault injection possible.
type restriction struct {
	never []string // forbidden names
	only  []string // all but these are; "Err*" matches every name with that prefix
}

// restricted maps standard packages to their restrictions. A package without lists may not be
// imported at all. Timers and tickers are allowed: testing/synctest simulates them, and contexts
// need them.
var restricted = map[string]restriction{
	"time": {never: []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "LoadLocation", "Local"}},
	"net": {never: []string{"Dial", "DialTimeout", "DialIP", "DialTCP", "DialUDP", "DialUnix", "Dialer",
		"Listen", "ListenIP", "ListenTCP", "ListenUDP", "ListenUnix", "ListenUnixgram", "ListenMulticastUDP", "ListenPacket", "ListenConfig",
		"FileConn", "FileListener", "FilePacketConn", "Interfaces", "InterfaceAddrs", "InterfaceByIndex", "InterfaceByName",
		"DefaultResolver", "Resolver", "ResolveIPAddr", "ResolveTCPAddr", "ResolveUDPAddr", "Lookup*"}},
	"crypto/tls":    {never: []string{"Dial", "DialWithDialer", "Dialer", "Listen", "LoadX509KeyPair"}},
	"os":            {only: []string{"Err*", "PathError", "SyscallError"}},
	"syscall":       {only: []string{"Errno", "EADDRINUSE", "ECONNREFUSED", "ECONNRESET", "EDQUOT", "EIO", "ENOSPC", "EPIPE", "EROFS"}},
	"path/filepath": {never: []string{"Abs", "EvalSymlinks", "Glob", "Walk", "WalkDir"}},
	"log/slog": {never: []string{"Default", "SetDefault", "SetLogLoggerLevel", "Log", "LogAttrs", "With",
		"Debug*", "Info*", "Warn*", "Error*"}},
	"crypto/rand":  {},
	"hash/maphash": {}, // seeds itself
	"io/ioutil":    {},
	"log":          {},
	"math/rand":    {},
	"math/rand/v2": {},
	"net/http":     {},
	"os/exec":      {},
	"os/signal":    {},
}

// systemFiles are the files that connect a real cluster to the network and the disk, with the
// names that each may use. They implement only the defaults of Config.
var systemFiles = map[string][]string{
	"cluster/peer/carrier.go":  {"Dialer", "ListenConfig", "DefaultResolver"},
	"cluster/disk/os.go":       {"File", "O_*", "OpenFile", "ReadFile", "Rename", "Remove", "RemoveAll", "MkdirAll", "ReadDir", "Stat", "Open"},
	"cluster/disk/os_linux.go": {"OpenFile", "O_*", "EINTR", "RawSyscall6", "SYS_FSYNC"},
}

// whole reports whether the package may not be imported at all.
func (w *restriction) whole() bool { return w.never == nil && w.only == nil }

// forbids reports whether name may not be used.
func (w *restriction) forbids(name string) bool {
	if w.only != nil {
		return !listed(w.only, name)
	}
	return listed(w.never, name)
}

// listed reports whether name equals one of the patterns, or has the prefix of one that ends in a star.
func listed(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "*")
		return pattern == name || open && strings.HasPrefix(name, prefix)
	})
}

func clusterConfig(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(false) {
		if f.Package != "cluster" && !strings.HasPrefix(f.Package, "cluster/") {
			continue
		}
		for _, spec := range f.AST.Imports {
			imported := importPath(spec)
			switch w, is := restricted[imported]; {
			case is && w.whole():
				report(f.Path, t.line(spec), imported+" comes in through Config")
			case is && spec.Name != nil && spec.Name.Name == ".":
				report(f.Path, t.line(spec), "a dot import of "+imported+" hides what comes in through Config")
			}
		}
		t.eachUse(f, func(sel *ast.SelectorExpr, imported string) {
			w, is := restricted[imported]
			if is && !w.whole() && w.forbids(sel.Sel.Name) && !listed(systemFiles[f.Path], sel.Sel.Name) {
				report(f.Path, t.line(sel), imported+"."+sel.Sel.Name+" comes in through Config")
			}
		})
	}
}
