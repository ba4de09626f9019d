package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// identity says what was built.
type identity struct {
	version string    // a semantic version without the v
	commit  string    // empty if unknown
	date    time.Time // modification time of every file in the release
}

// longestVersion leaves space for an architecture in an image's tag of 128 characters.
const longestVersion = 100

// identify takes each part from the environment, or else from git. Without either it
// uses constants, because the clock would make two builds differ.
func identify(tree string, getenv func(string) string) (identity, error) {
	id := identity{version: "0.0.0-devel", date: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
	// Without this check git would describe any repository that the tree lies in.
	if _, err := os.Stat(filepath.Join(tree, ".git")); err == nil {
		if described, err := describe(tree); err != nil {
			fmt.Fprintln(os.Stderr, "pack: git cannot tell the version:", err)
		} else {
			id = described
		}
	}
	id.version = strings.TrimPrefix(cmp.Or(getenv("VERSION"), id.version), "v")
	if !isVersion("v" + id.version) {
		return id, fmt.Errorf("VERSION is %q: want one like 1.2.3 or 1.2.3-rc.1, of at most %d characters", id.version, longestVersion)
	}
	id.commit = cmp.Or(getenv("COMMIT"), id.commit)
	if epoch := getenv("SOURCE_DATE_EPOCH"); epoch != "" {
		seconds, err := strconv.ParseUint(epoch, 10, 32)
		if err != nil {
			return id, fmt.Errorf("SOURCE_DATE_EPOCH is %q: want seconds since 1970", epoch)
		}
		id.date = time.Unix(int64(seconds), 0).UTC()
	}
	return id, nil
}

// isVersion also refuses a suffix after "+", which the tag of an image cannot hold.
func isVersion(tag string) bool {
	return semver.Canonical(tag) == tag && len(tag) <= len("v")+longestVersion
}

// describe names a commit by its tag, or else as Go names one: after the highest
// earlier tag, with its time and hash.
func describe(tree string) (identity, error) {
	var failed error
	git := func(args ...string) string {
		out, err := output(tree, os.Environ(), "git", args...)
		failed = cmp.Or(failed, err)
		return strings.TrimSpace(string(out))
	}
	commit, epoch, _ := strings.Cut(git("log", "-1", "--no-show-signature", "--format=%H %ct"), " ")
	version, earlier := highest(git("tag", "--points-at", "HEAD")), highest(git("tag", "--merged", "HEAD"))
	dirty := git("status", "--porcelain") != ""
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err := cmp.Or(failed, err); err != nil {
		return identity{}, err
	}
	date := time.Unix(seconds, 0).UTC()
	if version == "" || dirty {
		version = module.PseudoVersion("v0", earlier, date, commit[:12])
	}
	if dirty {
		version += ".dirty"
	}
	return identity{version[1:], commit, date}, nil
}

func highest(tags string) (version string) {
	for tag := range strings.FieldsSeq(tags) {
		if isVersion(tag) && semver.Compare(tag, version) > 0 {
			version = tag
		}
	}
	return version
}

// debianVersion spells the version for dpkg, which sorts 1.0.0~rc.1 before 1.0.0,
// but 1.0.0-rc.1 after it.
func (id identity) debianVersion() string {
	return strings.ReplaceAll(strings.Replace(id.version, "-", "~", 1), "-", ".")
}
