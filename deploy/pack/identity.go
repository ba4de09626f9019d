package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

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

// versionFile holds the project's version. It ends in -dev, except in the commit of a release.
const versionFile = "node/VERSION"

// identify takes each part from the environment, or else from git. Without either it
// uses versionFile and a constant date, because the clock would make two builds differ.
func identify(tree string, getenv func(string) string) (identity, error) {
	text, err := os.ReadFile(filepath.Join(tree, versionFile))
	if err != nil {
		return identity{}, err
	}
	id := identity{version: strings.TrimSpace(string(text)), date: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
	if !isVersion("v" + id.version) {
		return id, fmt.Errorf("%s holds %q: want a version like 1.2.3 or 1.2.3-dev", versionFile, id.version)
	}
	// Without this check git would describe any repository that the tree lies in.
	if _, err := os.Stat(filepath.Join(tree, ".git")); err == nil {
		if described, err := describe(tree, "v"+id.version); err != nil {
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

// describe names a commit by its tag, or by the release that it wrote into versionFile. Any other
// build gets a development version after all of those, with the commit's time and hash.
func describe(tree, stated string) (identity, error) {
	var gitErr error // the first failure, after which git is not run again
	git := func(args ...string) string {
		if gitErr != nil {
			return ""
		}
		out, err := output(tree, os.Environ(), "git", args...)
		gitErr = err
		return strings.TrimSpace(string(out))
	}
	commit, epoch, _ := strings.Cut(git("log", "-1", "--no-show-signature", "--format=%H %ct"), " ")
	version := highest(git("tag", "--points-at", "HEAD"))
	if git("status", "--porcelain", "--", versionFile) != "" { // not released before it is committed
		stated = strings.TrimSuffix(stated, semver.Prerelease(stated)) + "-dev"
	}
	if !strings.HasSuffix(stated, "-dev") && git("rev-list", "-1", "HEAD", "--", versionFile) == commit {
		version = cmp.Or(version, stated)
	}
	latest := highest(stated + " " + git("tag", "--merged", "HEAD"))
	dirty := git("status", "--porcelain") != ""
	if gitErr != nil {
		return identity{}, gitErr
	}
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err != nil {
		return identity{}, err
	}
	date := time.Unix(seconds, 0).UTC()
	if version == "" || dirty {
		// Without the g, a hash of only digits would be a number, which may not begin with 0.
		version = development(latest) + date.Format(".20060102150405") + ".g" + commit[:12]
	}
	if dirty {
		version += ".dirty"
	}
	return identity{version[1:], commit, date}, nil
}

// development returns the development version that follows a release, or that version already is.
func development(version string) string {
	if strings.HasSuffix(version, "-dev") {
		return version
	}
	prefix := semver.MajorMinor(version) + "."
	if patch, err := strconv.Atoi(version[len(prefix):]); err == nil {
		return fmt.Sprint(prefix, patch+1, "-dev")
	}
	return version + ".dev" // after a release candidate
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

// pythonStage matches the start of a pre-release that PEP 440 has a spelling for.
var pythonStage = regexp.MustCompile(`^(alpha|beta|rc|dev)[.-]?0*(\d*)\b`)

// pythonVersion spells the version as PEP 440 demands: 1.0.0-rc.1 is 1.0.0rc1. An unknown
// pre-release counts as dev0. What is left becomes the local version, after a "+".
func (id identity) pythonVersion() string {
	version, rest, isPrerelease := strings.Cut(strings.ToLower(id.version), "-")
	if m := pythonStage.FindStringSubmatch(rest); m != nil {
		version += map[string]string{"alpha": "a", "beta": "b", "rc": "rc", "dev": ".dev"}[m[1]] + cmp.Or(m[2], "0")
		rest = rest[len(m[0]):]
	} else if isPrerelease {
		version += ".dev0"
	}
	local := strings.FieldsFunc(rest, func(r rune) bool { return r == '.' || r == '-' })
	return strings.TrimSuffix(version+"+"+strings.Join(local, "."), "+")
}
