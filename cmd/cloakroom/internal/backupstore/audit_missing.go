package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
)

// keepMissingFor is the least time for which pieces stay after their file has left a running node's log for no known reason.
const keepMissingFor = 30 * day

// missingInfix stands between a file and the time when it was first missed, in the name of an empty marker.
const missingInfix = ".missing-"

// formerSuffix follows a file in the name of an empty marker, if an earlier machine with a member's name has written the file.
const formerSuffix = ".former"

// markFormer updates those markers, and returns their files. Once the member has trimmed its log, and the node with the copy
// is lost, nothing else tells such a file from one that was deleted on the member.
func (s *AuditLogs) markFormer(ctx context.Context, r *AuditRound, files map[fileKey]sysapi.AuditFile) map[fileKey]bool {
	own := listed(slices.DeleteFunc(slices.Clone(r.Files), func(f sysapi.AuditFile) bool { return f.Removed != "" }))
	former, unused := map[fileKey]bool{}, map[string]bool{}
	for _, name := range s.others {
		if strings.HasSuffix(name, formerSuffix) {
			unused[name] = true
		}
	}
	for key, pieces := range s.files {
		switch f, name := files[key], key.node+"."+key.file+formerSuffix; {
		case len(pieces) == 0 || own[key].Size > 0:
		case unused[name]:
			former[key] = true
			delete(unused, name)
		case r.oldestOwn(key.node).First > 0 && (f.Removed != "" || r.isLost(pieces[0], &f)):
			former[key] = true
			if !r.isOver() {
				_ = s.write(ctx, name, nil) // the next round tries again
			}
		}
	}
	for name := range unused {
		_ = s.store.remove(ctx, name) // the next round tries again
	}
	return former
}

func newestVersion(pieces []backup.Piece) (version int) {
	for _, p := range pieces {
		version = max(version, p.Version)
	}
	return version
}

// missingFile describes a file with entries that only the folder has.
type missingFile struct {
	pieces func(backup.Piece) bool // selects those with such entries
	warn   bool
	marker string // the name under which its time runs; "" if the pieces stay for good
}

// judgeMissing returns the zero value if the nodes have all of a saved file, or may have. f is the listed file, if any.
func (s *AuditLogs) judgeMissing(r *AuditRound, key fileKey, f sysapi.AuditFile, former bool) missingFile {
	pieces := s.files[key]
	version := newestVersion(pieces)
	gone := f.Size == 0
	missing := func(p backup.Piece) bool {
		return gone || p.Version < version || s.returning[key] || mayBeLonger(p, &f)
	}
	if !slices.ContainsFunc(pieces, missing) {
		return missingFile{}
	}
	ofRunningLog := r.oldestOwn(key.node).First > 0 && (!gone || !former)
	if !r.reachedAll() {
		return missingFile{warn: ofRunningLog} // the node that is down may have any other log
	}
	if !ofRunningLog || r.isLost(pieces[0], &f) {
		return missingFile{warn: true}
	}
	missingVersions := version // the marker counts them, so each further loss gets the full time
	if gone {
		missingVersions++
	}
	beforeFirstKept := pieces[0].Start < r.KeptSince[key.node].Unix()
	return missingFile{
		pieces: missing,
		warn:   !beforeFirstKept,
		marker: fmt.Sprintf("%s.%s.%d", key.node, key.file, missingVersions),
	}
}

// keepMissing returns the nodes with entries that only the folder has. It deletes those whose time is over, unless their log is lost.
func (s *AuditLogs) keepMissing(ctx context.Context, r *AuditRound, files map[fileKey]sysapi.AuditFile) ([]string, error) {
	former := s.markFormer(ctx, r, files)
	markers := map[string]string{}
	for _, name := range slices.Sorted(slices.Values(s.others)) {
		if at := strings.LastIndex(name, missingInfix); at > 0 {
			markers[name[:at]] = name[at+len(missingInfix):]
		}
	}
	var onlyHere []string
	var firstFailure error
	for key := range s.files {
		missing := s.judgeMissing(r, key, files[key], former[key])
		if missing.warn {
			onlyHere = append(onlyHere, key.node)
		}
		if missing.marker == "" {
			continue
		}
		if since, unmarked := time.Parse(nameTime, markers[missing.marker]); unmarked != nil {
			_ = s.write(ctx, missing.marker+missingInfix+time.Now().UTC().Format(nameTime), nil) // the next round tries again
		} else if time.Since(since) > max(keepMissingFor, r.MaxAge) {
			if err := s.removeIf(ctx, key, missing.pieces); firstFailure == nil {
				firstFailure = err
			}
		}
		delete(markers, missing.marker)
	}
	for file, since := range markers { // their files are back, or their pieces are gone
		if r.reachedAll() {
			_ = s.store.remove(ctx, file+missingInfix+since) // the next round tries again
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(onlyHere))), firstFailure
}

// isLost reports whether a piece is of a removed node, or from before the log of a member began. f is its listed file, or the zero value.
func (r *AuditRound) isLost(p backup.Piece, f *sysapi.AuditFile) bool {
	own := r.oldestOwn(p.Node)
	if own.First == 0 && !slices.Contains(r.Members, p.Node) {
		return true
	}
	predatesLog := own.First == 1 && p.Start <= own.Start.Unix()
	inOwnLog := f.Size > 0 && f.Removed == ""
	return predatesLog && !inOwnLog
}

// toReturn returns the pieces that the called node lacks of each lost log, oldest first, if the folder has more of it than any node.
// One node must have a whole log, because a query follows the hash chain on each node by itself.
func (s *AuditLogs) toReturn(r *AuditRound) (list []backup.Piece) {
	files, wanted := listed(r.Files), map[string]bool{}
	there := listed(slices.DeleteFunc(slices.Clone(r.Files), func(f sysapi.AuditFile) bool { return f.Node != r.Node }))
	for key, pieces := range s.files {
		f, version, end := files[key], newestVersion(pieces), there[key].Size
		if len(pieces) == 0 || !r.isLost(pieces[0], &f) || slices.Contains(r.Retired[key.node], key.file) {
			continue
		}
		id := f.ID()
		for _, p := range pieces {
			if p.File != cmp.Or(id, p.File) || p.Version < version || p.Epoch < r.Lowest || s.damaged[p] || p.From > end || p.To <= end {
				continue
			}
			list, id, end = append(list, p), p.File, p.To
			if end > f.Size {
				wanted[key.node], s.returning[key] = true, true
			}
		}
	}
	slices.SortFunc(list, func(a, b backup.Piece) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Start, b.Start), a.Compare(b))
	})
	return slices.DeleteFunc(list, func(p backup.Piece) bool { return !wanted[p.Node] })
}

// Return gives the called node the logs of lost nodes, each file up to its first hole. If it has sent a piece, the list in r is out of date.
func (s *AuditLogs) Return(ctx context.Context, r AuditRound) (sent bool, err error) {
	if r.Node == "" {
		return false, nil // the node runs 0.7.0
	}
	list, refused := s.toReturn(&r), map[fileKey]bool{}
	if !r.reachedAll() {
		return false, nil // the node that is down may have them
	}
	for i, p := range list {
		key := keyOf(p.Node, p.File)
		if refused[key] {
			continue
		} else if sent && r.isOver() {
			return sent, ErrUnfinished
		}
		data, failure := s.read(ctx, p.Name())
		if failure == nil {
			failure = r.Return(ctx, p.Name(), data, i+1 == len(list) || list[i+1].Node != p.Node)
		}
		if failure != nil && !errors.Is(failure, cloakroom.ErrMalformed) && !errors.As(failure, new(*fs.PathError)) { // those concern one file
			return sent, failure
		}
		sent, refused[key], err = sent || failure == nil, failure != nil, cmp.Or(err, failure)
	}
	clear(s.returning)
	return sent, err
}
