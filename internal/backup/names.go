package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// NameTime is the layout of the time in a [FileName].
	NameTime = "20060102T150405.000Z"
	// FolderIDPrefix begins the name of the file that identifies a folder. A mount point without its disk lacks that file.
	FolderIDPrefix = "cloakroom-folder-"
	// ExpiresSuffix follows a backup's name in the name of a file that lets it be deleted in its turn,
	// although it is of an earlier or another history. That file holds ExpiresText.
	ExpiresSuffix = ".expires"
	ExpiresText   = "This backup is of an earlier or another history. This file lets it be deleted in its turn."
)

var fileNames = regexp.MustCompile(`^cloakroom-\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{8}-[0-9a-f]{8}(\.directory)?\.tar$`)

// FileName returns the name of a backup in a folder: its time, the start of the IDs of the cluster and of its lineage,
// and its kind.
func FileName(h Header) string {
	kind := ""
	if h.Shards == 0 {
		kind = ".directory"
	}
	created := time.UnixMilli(h.Created).UTC().Format(NameTime)
	return fmt.Sprintf("cloakroom-%s-%x-%x%s.tar", created, h.Cluster[:4], h.Lineage[:4], kind)
}

// IsFileName reports whether name has the form of a [FileName].
func IsFileName(name string) bool { return fileNames.MatchString(name) }

// IsDirectoryName reports whether a job has given name to a backup of the directory alone.
func IsDirectoryName(name string) bool {
	return strings.HasPrefix(name, "cloakroom-") && strings.HasSuffix(name, ".directory.tar")
}

// Choices lists backups for the user to choose from, one on a line. Of those with the same history and kind, it lists
// the first. If copies of a cluster went on separately, it tells how to choose between them.
func Choices(files []*Archive) (text string) {
	var listed []*Archive
	for i, a := range files {
		alike := func(b *Archive) bool { return a.SameHistory(b) && !a.Diverged(b) && a.Shards == b.Shards }
		if !slices.ContainsFunc(files[:i], alike) {
			listed = append(listed, a)
		}
	}
	diverged := slices.ContainsFunc(listed, func(a *Archive) bool { return slices.ContainsFunc(listed, a.Diverged) })
	if diverged {
		slices.SortStableFunc(listed, func(a, b *Archive) int { return cmp.Compare(a.Created, b.Created) })
	}
	for _, a := range listed {
		holds := fmt.Sprintf("people: %d", a.Subjects)
		if a.Shards == 0 {
			holds = "only the directory"
		} else if diverged {
			holds += fmt.Sprintf("; erased: %d", a.erased())
		}
		if SeveralSigners(files) {
			// This is too short for --cluster, which must not come from the file that it checks.
			holds += fmt.Sprintf("; signed by %.15s…", a.Fingerprint())
		}
		text += fmt.Sprintf("\n  %s (%s; recoveries and restores before it: %d)", a.Name, holds, a.Recoveries)
	}
	if diverged {
		text += "\nIf a node's disk went back to an earlier state, choose the history that ended first: the later one lacks its erasures."
	}
	return text
}

// SeveralSigners reports whether the backups have different fingerprints.
func SeveralSigners(files []*Archive) bool {
	return slices.ContainsFunc(files, func(a *Archive) bool { return a.Fingerprint() != files[0].Fingerprint() })
}
