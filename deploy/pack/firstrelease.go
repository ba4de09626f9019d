package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"time"
)

// firstRelease had no package. Tests of upgrades need one, so pack makes it.
var firstRelease = identity{version: "0.0.0-20261222232006-ddb4a28", commit: "ddb4a28", date: time.Unix(1797981606, 0).UTC()}

// auditSection matches the part of node.yaml that the first release refuses, with its comment.
var auditSection = regexp.MustCompile(`(?m)^(#.*\n)*audit:.*\n( .*\n)*`)

// recoverySection takes its place, because the first release has no default for it.
const recoverySection = "recovery:\n  mode: none\n"

// packFirstRelease writes a package with the old program and today's unit and scripts.
// The source is COMMIT.tar in the folder that RELEASES names, or comes from git. Without either,
// it writes nothing.
func (r *release) packFirstRelease(to string) error {
	r.identity = firstRelease
	archive := filepath.Join(os.Getenv("RELEASES"), r.commit+".tar")
	if _, err := os.Stat(archive); err != nil {
		archive = filepath.Join(r.work, "source.tar")
		if _, err := output(r.tree, os.Environ(), "git", "archive", "-o", archive, r.commit); err != nil {
			fmt.Fprintln(os.Stderr, "pack: the source of the first release is not here, so tests of upgrades skip:", err)
			return nil
		}
	}
	source, err := os.MkdirTemp(r.work, "source")
	if err != nil {
		return err
	}
	if _, err := output(r.tree, os.Environ(), "tar", "-xf", archive, "-C", source); err != nil {
		return err
	}
	m, err := r.manual(source)
	if err != nil {
		return err
	}
	m.pages[configPath] = file{data: auditSection.ReplaceAll(m.pages[configPath].data, []byte(recoverySection))}
	m.pages[unitPath] = file{data: bytes.ReplaceAll(m.pages[unitPath].data, []byte("/cloakroom-node "), []byte("/cloakroom node run "))}
	p, err := r.program(source, "linux", runtime.GOARCH)
	if err != nil {
		return err
	}
	data, err := r.deb(p, m)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o644)
}
