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
	"cloakroom/node/audit"
)

// missingInfix stands between a file and the time when it was first missed, in the name of an empty marker.
const missingInfix = ".missing-"

// formerSuffix follows a file in the name of an empty marker,
// if an earlier machine with a member's name has written the file.
const formerSuffix = ".former"

// missingPlan says what a round does about the entries that only the folder has.
type missingPlan struct {
	onlyHere []string                   // the nodes to warn of
	expired  map[fileKey][]backup.Piece // the pieces to delete

	newFormer  []string // the markers with formerSuffix to write
	newMissing []string // the markers with missingInfix to write
	obsolete   []string // the markers to delete
}

// planMissing decides about the entries that only the folder has. It does no I/O, and changes neither s nor r.
// A piece expires once its marker is old enough, if its file was trimmed or has left a running log.
func (s *AuditLogs) planMissing(r *AuditRound, now time.Time) missingPlan {
	plan := missingPlan{expired: map[fileKey][]backup.Piece{}}
	files := listed(r.Files)
	former := s.planFormer(r, files, &plan)
	markers := s.missingMarkers()
	for key, pieces := range s.files {
		missing := s.missingPieces(key, files[key])
		if len(missing) == 0 {
			continue
		}
		var warn, expires bool
		switch r.originOf(pieces[0], files[key], former[key]) {
		case audit.OriginTrimmed:
			expires = r.reachedAll() || !former[key] // the node that is down may have a copy
		case audit.OriginRunning:
			warn = !r.mayBeGone(key, pieces[0], now)
			expires = r.reachedAll()
		default:
			warn = r.reachedAll()
		}
		if warn {
			plan.onlyHere = append(plan.onlyHere, key.node)
		}
		if !expires {
			continue
		}

		marker := s.markerOf(key, files[key])
		since, err := time.Parse(backup.NameTime, markers[marker])
		if err != nil {
			plan.newMissing = append(plan.newMissing, marker+missingInfix+now.UTC().Format(backup.NameTime))
		} else if now.Sub(since) > max(audit.MinRetention, r.MaxAge) {
			plan.expired[key] = missing
		}
		delete(markers, marker)
	}
	if r.reachedAll() {
		for marker, since := range markers { // their files are back, or their pieces are gone or stay for good
			plan.obsolete = append(plan.obsolete, marker+missingInfix+since)
		}
	}
	slices.Sort(plan.onlyHere)
	plan.onlyHere = slices.Compact(plan.onlyHere)
	return plan
}

// mayBeGone reports whether a running log need not have the file of p, although the directory has no record of a trim.
// Either the node says that audit.keep has deleted it, or it was old enough for another tool to do so.
func (r *AuditRound) mayBeGone(key fileKey, p backup.Piece, now time.Time) bool {
	oldest := r.oldestOwn(key.node).Start
	oldEnough := p.Start < oldest.Unix() && now.Sub(oldest) >= audit.MinRetention
	return oldEnough || slices.Contains(r.Retired[key.node], key.file)
}

// planFormer returns the saved files that an earlier node with a member's name has written, and plans a marker with
// [formerSuffix] for each, so that they never expire. Without it, such a file could later pass for one that was deleted
// on the member: if the directory has no record of the member's log, that log is trimmed, and no node has a copy.
func (s *AuditLogs) planFormer(r *AuditRound, files map[fileKey]sysapi.AuditFile, plan *missingPlan) map[fileKey]bool {
	own := listed(slices.DeleteFunc(slices.Clone(r.Files), func(f sysapi.AuditFile) bool { return f.Removed != "" }))
	unused := map[string]bool{}
	for _, name := range s.others {
		if strings.HasSuffix(name, formerSuffix) {
			unused[name] = true
		}
	}
	former := map[fileKey]bool{}
	for key, pieces := range s.files {
		if len(pieces) == 0 || own[key].Size > 0 {
			continue
		}
		name := key.node + "." + key.file + formerSuffix
		copied := files[key].Removed != ""
		lost := r.originOf(pieces[0], files[key], false) == audit.OriginLost
		switch {
		case unused[name]:
			former[key] = true
			delete(unused, name)
		case r.oldestOwn(key.node).First > 0 && (copied || lost):
			former[key] = true
			plan.newFormer = append(plan.newFormer, name)
		}
	}
	for name := range unused {
		plan.obsolete = append(plan.obsolete, name)
	}
	return former
}

// applyMissing carries out a plan, and returns the first failure to delete a piece.
// If a marker cannot be written or deleted, the next round tries again.
func (s *AuditLogs) applyMissing(ctx context.Context, r *AuditRound, plan missingPlan) error {
	for _, name := range plan.newFormer {
		if !r.isOver() {
			_ = s.write(ctx, name, nil)
		}
	}
	for _, name := range plan.newMissing {
		_ = s.write(ctx, name, nil)
	}
	for _, name := range plan.obsolete {
		_ = s.store.remove(ctx, name)
	}
	var firstFailure error
	for key, pieces := range plan.expired {
		err := s.removeIf(ctx, key, func(p backup.Piece) bool { return slices.Contains(pieces, p) })
		if firstFailure == nil {
			firstFailure = err
		}
	}
	return firstFailure
}

// missingPieces returns those pieces of a file whose entries the nodes may lack. f is the listed file, if any.
func (s *AuditLogs) missingPieces(key fileKey, f sysapi.AuditFile) (missing []backup.Piece) {
	version := newestVersion(s.files[key])
	for _, p := range s.files[key] {
		if f.Size == 0 || p.Version < version || s.returning[key] || mayBeLonger(p, &f) {
			missing = append(missing, p)
		}
	}
	return missing
}

// missingMarkers maps the part before missingInfix in each marker's name to the latest time after it.
func (s *AuditLogs) missingMarkers() map[string]string {
	markers := map[string]string{}
	for _, name := range slices.Sorted(slices.Values(s.others)) {
		if at := strings.LastIndex(name, missingInfix); at > 0 {
			markers[name[:at]] = name[at+len(missingInfix):]
		}
	}
	return markers
}

// markerOf returns the name of a missing file's marker, up to [missingInfix]. The name includes the number of missing
// versions, so that each further loss gets a new marker, and its pieces stay for the full time.
func (s *AuditLogs) markerOf(key fileKey, f sysapi.AuditFile) string {
	missingVersions := newestVersion(s.files[key])
	if f.Size == 0 {
		missingVersions++
	}
	return fmt.Sprintf("%s.%s.%d", key.node, key.file, missingVersions)
}

func newestVersion(pieces []backup.Piece) (version int) {
	for _, p := range pieces {
		version = max(version, p.Version)
	}
	return version
}

// originOf returns to which log a piece belongs. f is its listed file, if any.
func (r *AuditRound) originOf(p backup.Piece, f sysapi.AuditFile, marked bool) audit.Origin {
	saved := audit.BackupFile{
		Node:   p.Node,
		Start:  time.Unix(p.Start, 0),
		Own:    f.Size > 0 && f.Removed == "",
		Copied: f.Removed != "",
		Marked: marked,
	}
	return audit.OriginOf(saved, &r.AuditFileList)
}

// toReturn returns the pieces that the called node lacks of each lost log, oldest first, if the folder has more of it
// than any node. One node must have a whole log, because a query follows the hash chain on each node by itself.
// toReturn adds the files of which the folder has more to s.returning.
func (s *AuditLogs) toReturn(r *AuditRound) (list []backup.Piece) {
	files := listed(r.Files)
	onOtherNode := func(f sysapi.AuditFile) bool { return f.Node != r.Node }
	onCalledNode := listed(slices.DeleteFunc(slices.Clone(r.Files), onOtherNode))
	wanted := map[string]bool{} // the nodes whose logs are returned
	for key, pieces := range s.files {
		f := files[key]
		lost := len(pieces) > 0 && r.originOf(pieces[0], f, false) == audit.OriginLost
		if !lost {
			continue
		}
		version := newestVersion(pieces)
		end := onCalledNode[key].Size
		id := f.ID()
		for _, p := range pieces {
			sameFile := id == "" || p.File == id // plain and compressed pieces must not be mixed
			usable := p.Version == version && p.Epoch >= r.Lowest && !s.damaged[p]
			extends := p.From <= end && p.To > end
			if !sameFile || !usable || !extends {
				continue
			}
			list = append(list, p)
			id = p.File
			end = p.To
			if end > f.Size {
				wanted[key.node] = true
				s.returning[key] = true
			}
		}
	}
	slices.SortFunc(list, func(a, b backup.Piece) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Start, b.Start), a.Compare(b))
	})
	return slices.DeleteFunc(list, func(p backup.Piece) bool { return !wanted[p.Node] })
}

// Return gives the called node the logs of lost nodes, each file up to its first hole.
// If it has sent a piece, the list in r is out of date.
func (s *AuditLogs) Return(ctx context.Context, r AuditRound) (sent bool, err error) {
	list := s.toReturn(&r) // before the next check, because Save needs s.returning
	if !r.reachedAll() {
		return false, nil // the node that is down may have them
	}
	refused := map[fileKey]bool{}
	var firstFailure error
	for i, p := range list {
		key := keyOf(p.Node, p.File)
		if refused[key] {
			continue
		}
		if sent && r.isOver() {
			return sent, ErrUnfinished
		}
		data, err := s.read(ctx, p.Name())
		if err == nil {
			lastOfLog := i+1 == len(list) || list[i+1].Node != p.Node
			err = r.Return(ctx, p.Name(), data, lastOfLog)
		}
		if err == nil {
			sent = true
			continue
		}
		concernsOneFile := errors.Is(err, cloakroom.ErrMalformed) || errors.As(err, new(*fs.PathError))
		if !concernsOneFile {
			return sent, err
		}
		refused[key] = true
		if firstFailure == nil {
			firstFailure = err
		}
	}
	clear(s.returning)
	return sent, firstFailure
}
