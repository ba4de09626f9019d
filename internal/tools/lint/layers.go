package lint

import (
	"cmp"
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// layers say what some packages may not import, even through other packages of the tree. A name is a folder of the
// tree or an outside module, and stands for everything below it. The root package is "cloakroom".
var layers = []struct {
	packages, except, never []string
	reason                  string
}{
	{
		packages: []string{"cluster"},
		never:    []string{"node", "client", "securemem/keyring", "securemem/hybrid", "securemem/recovery"},
		reason:   "cluster cannot decrypt a value",
	},
	{
		packages: []string{"securemem", "snapshot"},
		never:    []string{"node", "cluster", "client"},
		reason:   "the code that guards keys depends on none of its users",
	},
	{
		packages: []string{"cloakroom", "client"},
		never:    []string{"node", "cluster", "securemem"},
		reason:   "an application links no part of a node",
	},
	{
		packages: []string{"gateway"},
		never:    []string{"node", "securemem"},
		reason:   "the gateway is a caller like any other",
	},
	{
		packages: []string{"node", "cmd/cloakroom-node"},
		never:    []string{"gateway", "console", "github.com/coreos/go-oidc", "github.com/emersion", "github.com/minio"},
		reason:   "a node has no code for sign-in, mail, the console or S3",
	},
	{
		packages: []string{"internal"},
		except: []string{
			"internal/ui",        // the commands and the console call a cluster, or look at a node
			"internal/backup",    // a backup has snapshots, the directory and the keyring
			"internal/nodeexit",  // it explains the errors with which a node stops
			"internal/tlsrecord", // it wipes the buffers of TLS with securemem
			"internal/topology",  // it judges the directory's view
			"internal/test",
			"internal/tools",
		},
		never:  []string{"node", "cluster", "client", "securemem", "snapshot", "gateway", "console", "internal/ui"},
		reason: "any package may import this one",
	},
}

// owners say which packages alone may import something directly.
var owners = []struct {
	imported string
	only     []string
	reason   string
}{
	{"cmd", []string{"cmd"}, "shared code belongs in internal"},
	{"github.com/awnumar/memguard", []string{"securemem"}, "one failed mlock purges every secret of the process"},
	{"github.com/hashicorp/memberlist", []string{"cluster/internal/gossip"}, "gossip gives only hints"},
	{"github.com/hashicorp/raft", []string{"cluster/replica", "cluster/wal"}, "only replica and wal know how replicas agree"},
}

// checkLayers applies layers and owners. Tests may import anything, because they combine packages on purpose.
func checkLayers(t *Tree, report func(string, int, string)) {
	files := map[string][]*File{}
	for _, f := range t.goFiles(false) {
		pkg := cmp.Or(f.Package, "cloakroom")
		files[pkg] = append(files[pkg], f)
		for _, spec := range f.AST.Imports {
			for _, owner := range owners {
				if under(imported(spec), owner.imported) && !under(pkg, owner.only...) {
					report(f.Path, t.line(spec), fmt.Sprintf("may not import %s: %s", imported(spec), owner.reason))
				}
			}
		}
	}
	for _, layer := range layers {
		seen := map[string]bool{}
		inLayer := func(pkg string) bool { return under(pkg, layer.packages...) && !under(pkg, layer.except...) }
		var visit func(pkg, chain string)
		visit = func(pkg, chain string) {
			seen[pkg] = true
			for _, f := range files[pkg] {
				for _, spec := range f.AST.Imports {
					switch next := imported(spec); {
					case under(next, layer.never...):
						report(f.Path, t.line(spec), fmt.Sprintf("%s imports %s, but %s", chain, next, layer.reason))
					case !seen[next] && !inLayer(next):
						visit(next, chain+" imports "+next+", which")
					}
				}
			}
		}
		for pkg := range files {
			if inLayer(pkg) {
				visit(pkg, pkg)
			}
		}
	}
}

// under reports whether pkg is one of the folders, or below one.
func under(pkg string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") })
}

// imported returns the folder of a package of the tree, and the import path of any other.
func imported(spec *ast.ImportSpec) string {
	return strings.TrimPrefix(strings.Trim(spec.Path.Value, "\"`"), "cloakroom/")
}
