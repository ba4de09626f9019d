// Pack builds the files of a release: Debian packages, archives, a container image, a Helm chart, the
// clients' packages, SBOMs and checksums. `make dist` runs it, and ../README.md describes the files.
//
// Its output depends only on the source, the version of Go and its flags. It is a
// module of its own, so that users of the Go client get none of its dependencies.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A release is one run of pack.
type release struct {
	identity
	tree       string // the top of the source tree
	work       string // a temporary folder
	goCommand  string
	maintainer string
}

const summary = "pseudonymization cluster that keeps personal data encrypted in memory"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	r := &release{maintainer: cmp.Or(os.Getenv("MAINTAINER"), "Cloakroom maintainers")}
	flag.StringVar(&r.tree, "tree", "../..", "the top of the source tree")
	flag.StringVar(&r.goCommand, "go", "go", "the go command")
	out := flag.String("out", "../../dist", "the folder for the files")
	list := flag.String("arches", "amd64 arm64", "the architectures")
	desktopList := flag.String("desktops", strings.Join(allDesktops, " "), "the other systems that get the command line")
	last := flag.String("last-release", "", "write only the package of the last release, to this `file`")
	key := flag.String("key", "", "the `file` of the SSH key that signs the checksums")
	flag.Parse()

	arches, err := parseArches(*list)
	if err != nil {
		return err
	}
	desktops, err := parseDesktops(*desktopList)
	if err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "pack"); err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	if *last != "" {
		return r.packLastRelease(*last)
	}
	if r.identity, err = identify(r.tree, os.Getenv); err != nil {
		return err
	}
	files, err := r.pack(arches, desktops)
	if err != nil {
		return err
	}
	if err := publish(*out, files); err != nil || *key == "" {
		return err
	}
	return sign(*out, *key)
}

func parseArches(list string) ([]string, error) {
	arches := strings.Fields(strings.ReplaceAll(list, ",", " "))
	if len(arches) == 0 || slices.ContainsFunc(arches, func(arch string) bool { return arch != "amd64" && arch != "arm64" }) {
		return nil, fmt.Errorf("ARCHES is %q: want amd64, arm64 or both", list)
	}
	slices.Sort(arches)
	return slices.Compact(arches), nil
}

// pack returns the files of the release by name.
func (r *release) pack(arches, desktops []string) (map[string][]byte, error) {
	m, err := r.manual()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for dir, build := range map[string]func(fs.FS) (string, []byte, error){"js": r.npmPackage, "python": r.wheel} {
		name, data, err := build(os.DirFS(filepath.Join(r.tree, "client", dir)))
		if err != nil {
			return nil, fmt.Errorf("pack client/%s: %w", dir, err)
		}
		files[name] = data
	}
	for _, target := range desktops {
		name, data, err := r.desktop(target, m)
		if err != nil {
			return nil, err
		}
		files[name] = data
	}
	prefix := "cloakroom_" + r.version + "_"
	if files[prefix+"go-client.tar.gz"], err = r.goClient(); err != nil {
		return nil, fmt.Errorf("pack the Go client: %w", err)
	}
	if files[prefix+"helm.tgz"], err = r.chart(); err != nil {
		return nil, fmt.Errorf("pack the Helm chart: %w", err)
	}
	var programs []*program
	for _, arch := range arches {
		p, err := r.program("linux", arch)
		if err != nil {
			return nil, err
		}
		programs = append(programs, p)
		if files[prefix+arch+".deb"], err = r.deb(p, m); err != nil {
			return nil, fmt.Errorf("make the package for %s: %w", arch, err)
		}
		name := prefix + "linux_" + arch
		files[name+".tar.gz"] = r.archive(name, p, m)
		files[name+".cdx.json"] = p.sbom
	}
	files[prefix+"oci.tar"], err = r.image(programs, m)
	return files, err
}

// archive returns the .tar.gz file, which unpacks into one folder.
func (r *release) archive(name string, p *program, m *manual) []byte {
	all := p.executables()
	all.add("", m.pages)
	all.add("", p.legalFiles())
	all.add("deploy", m.examples)
	all.add("man/man1", m.man)
	all.add("completions", m.completions)
	top := folder{}
	top.add(name, all)
	return compress(top.tar(r.date))
}
