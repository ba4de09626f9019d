package main

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	mainPackage = "./cmd/cloakroom"
	nodePackage = "./cmd/cloakroom-node" // it links some of the libraries of mainPackage, and no others
)

// A program is the binary for one architecture, and what describes it.
type program struct {
	arch    string
	binary  []byte
	node    []byte // cloakroom-node; nil for other systems than Linux
	sbom    []byte
	notices []byte // the licences of what is linked in
}

// executables returns the programs under their names.
func (p *program) executables() folder {
	all := folder{"cloakroom": {data: p.binary, mode: 0o755}}
	if p.node != nil {
		all["cloakroom-node"] = file{data: p.node, mode: 0o755}
	}
	return all
}

// legalFiles returns the licence notices and the SBOM, which go with every copy of the binary.
func (p *program) legalFiles() folder {
	return folder{"THIRD-PARTY-NOTICES": {data: p.notices}, "sbom.cdx.json": {data: p.sbom}}
}

// program builds the program, with its notices and SBOM.
func (r *release) program(system, arch string) (*program, error) {
	path, err := r.compile(mainPackage, system, arch)
	if err != nil {
		return nil, err
	}
	p := &program{arch: arch}
	if p.binary, err = os.ReadFile(path); err != nil {
		return nil, err
	}
	if system == "linux" {
		if path, err = r.compile(nodePackage, system, arch); err == nil {
			p.node, err = os.ReadFile(path)
		}
		if err != nil {
			return nil, err
		}
	}
	info, err := buildinfo.Read(bytes.NewReader(p.binary))
	if err != nil {
		return nil, err
	}
	libraries, err := r.libraries(system, arch, info)
	if err != nil {
		return nil, err
	}
	p.notices = notices(libraries)
	p.sbom, err = r.sbom(p, info, libraries)
	return p, err
}

// compile returns the path of the binary. It has no debug information, but stack
// traces and profiles still name functions and lines.
func (r *release) compile(pkg, system, arch string) (string, error) {
	path := filepath.Join(r.work, filepath.Base(pkg)+"-"+system+"-"+arch)
	_, err := output(r.tree, buildEnvironment(system, arch), r.goCommand,
		"build", "-ldflags", "-s -w -X cloakroom/node.stamp="+r.version, "-o", path, pkg)
	return path, err
}

// buildEnvironment has the Makefile's settings, so both share the build cache. It overrides the user's settings, which could turn
// off the runtime's wiping of secrets (GOEXPERIMENT=runtimesecret) or demand a newer processor.
func buildEnvironment(system, arch string) []string {
	return append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "GOAMD64=v1", "GOARM64=v8.0", "GOFIPS140=off",
		"GOEXPERIMENT=runtimesecret", "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false", "GOWORK=off")
}

// output runs a command in a folder, and returns what it prints.
func output(dir string, env []string, name string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, env, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w\n%s", cmd, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}
