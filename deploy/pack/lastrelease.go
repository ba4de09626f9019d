package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// lastRelease is the release from which the tests of packages upgrade.
var lastRelease = identity{version: "0.12.0", commit: "bc4a2949", date: time.Unix(1799145291, 0).UTC()}

// packLastRelease writes a package with the programs, units and scripts of the last release.
// The source is COMMIT.tar in the folder that RELEASES names, or comes from git. Without either,
// it writes nothing.
func (r *release) packLastRelease(to string) error {
	r.identity = lastRelease
	archive := filepath.Join(os.Getenv("RELEASES"), r.commit+".tar")
	if _, err := os.Stat(archive); err != nil {
		archive = filepath.Join(r.work, "source.tar")
		if _, err := output(r.tree, os.Environ(), "git", "archive", "-o", archive, r.commit); err != nil {
			fmt.Fprintln(os.Stderr, "pack: the source of the last release is not here, so tests of upgrades skip:", err)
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
	r.tree = source
	m, err := r.manual()
	if err != nil {
		return err
	}
	p, err := r.program("linux", runtime.GOARCH)
	if err != nil {
		return err
	}
	data, err := r.deb(p, m)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o644)
}
