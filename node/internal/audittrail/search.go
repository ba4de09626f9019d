package audittrail

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

// removedDir is a directory beside the audit file. It has a subdirectory for each removed node whose
// log was kept.
const removedDir = "audit-removed"

const noPath = "the node writes its log to a place that it cannot read"

const newestGap = "the newest entries are not in the files"

func (t *Trail) files() audit.FileSet {
	return audit.FileSet{Dir: filepath.Dir(t.cfg.File), Live: filepath.Base(t.cfg.File)}
}

// search reads this node's log, and the logs of removed nodes that it keeps.
func (t *Trail) search(ctx context.Context, req *request) *response {
	found := newMerger(req)
	changes := newChangeFinder(found)
	changes.allWrites = req.listsAllWrites()
	// One principal's list has new people only for the period of a loss. Any other may be for a revert, which would then
	// look for a backup from before their creation.
	if lost := lostSpan(t.cluster.Directory()); lost != nil && lost.To.Equal(req.Query.To) && !req.Timed {
		changes.lost = lost
	}
	writes := anyChange{unfinished: map[[2]string]bool{}}
	of := func(node string) *audit.Search {
		anchors := slices.DeleteFunc(slices.Clone(req.Anchors), func(a audit.Anchor) bool { return a.Node != node })
		expected, _ := audit.Expect(node, req.Heads) // a node has written the hashes, so they are well-formed
		s := &audit.Search{
			Query:        req.Query,
			Keys:         t.keys,
			ActorKeys:    t.actorKeys,
			Replaced:     t.replaced,
			Now:          t.cfg.Now(),
			Found:        found.addLine,
			FoundRefused: found.addRefused,
			Anchors:      anchors,
			Expected:     expected,
			Index:        t.index,
		}
		if req.Job != "" {
			s.Progress = func(done, total int64) {
				req.progress.add(done, total)
				t.scanned.Add(done)
			}
		}
		if req.unlimited() {
			s.Yield = (&wait.Pacer{Reads: t.cfg.Reads}).Yield
		}
		if s.Changes {
			changes.attach(s)
		}
		if s.Refused {
			s.FoundCall = writes.addLine
		}
		return s
	}
	logs := []logResult{t.searchOwn(ctx, of(t.cfg.Node))}
	searchCopy := func(node string, files audit.FileSet) {
		s := of(node)
		s.Files(ctx, files)
		logs = append(logs, resultOf(node, s))
	}
	for _, node := range t.removedLogs() {
		searchCopy(node, audit.FileSet{Dir: RemovedDir(t.cfg.File, node)})
	}
	t.visitStandbyOfDownNode(searchCopy)
	changes.flush()
	a := found.response()
	a.Logs = logs
	a.History = true
	a.Changes = req.Query.Changes
	a.Timed = req.Timed
	a.Addresses = req.Addresses
	a.Unchanged = req.Query.Refused && !writes.exists()
	return a
}

// visitStandbyOfDownNode passes on each log in the standby copy, unless its origin can answer by itself.
func (t *Trail) visitStandbyOfDownNode(visit func(node string, files audit.FileSet)) {
	s, held := t.heldStandby()
	if !held || t.cluster.Alive(s.origin) {
		return
	}
	if own := s.log(ownLog); exists(own.Dir) {
		visit(s.origin, own)
	}
	for _, node := range nodeFolders(s.dir()) {
		visit(node, s.log(node))
	}
}

// searchOwn runs s on this node's own log. It also looks for the last entry that the node has written, to notice files
// that were cut short since the last report to the directory.
func (t *Trail) searchOwn(ctx context.Context, s *audit.Search) logResult {
	gaps := t.reads.Gaps(s.Span)
	var newest audit.Head
	switch {
	case t.cfg.Log.InMemory():
		s.Memory(ctx, t.cfg.Log.Recent(nil))
		if t.cfg.Restarted {
			gaps = append(gaps, "the log is in memory, and the node has restarted")
		}
	case t.cfg.File == "":
		gaps = append(gaps, noPath)
	default:
		end := audit.Anchor{Head: t.cfg.Log.Written(), At: t.cfg.Now(), Required: true}
		s.Anchors = append(s.Anchors, end)
		s.Files(ctx, t.files())
		if end.Head.Seq > 0 && slices.Contains(s.Anchors, end) {
			gaps = append(gaps, newestGap)
			newest = end.Head
		}
	}
	s.Gaps = append(gaps, s.Gaps...)
	result := resultOf(t.cfg.Node, s)
	result.Newest = newest
	return result
}

// removedLogs returns the removed nodes whose logs this node keeps.
func (t *Trail) removedLogs() []string {
	if t.cfg.File == "" {
		return nil
	}
	return nodeFolders(RemovedDir(t.cfg.File, ""))
}

// nodeFolders returns those names in dir that a node can have.
func nodeFolders(dir string) (nodes []string) {
	// On an error, the requesting node reports the unread logs as gaps.
	folders, _ := os.ReadDir(dir)
	for _, folder := range folders {
		if cloakroom.ValidName(folder.Name()) {
			nodes = append(nodes, folder.Name())
		}
	}
	return nodes
}
