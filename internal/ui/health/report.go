// Package health judges whether a cluster is well, from one node's status.
//
// Fill a [Cluster] with the node's answers and call [Cluster.Judge]. For a node that has not started,
// or without a bearer token, pass the public status to [OfNode]. Both return a [Report].
//
// The command line judges, and not the node, because an upgrade needs the answer while the
// nodes still run an older release. The package does no I/O.
package health

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// Report is the result of a health check. Problems make Well false, and warnings do not.
type Report struct {
	Well     bool      `json:"well"`
	Node     string    `json:"node,omitempty"` // the node that was asked
	Problems []Finding `json:"problems"`
	Warnings []Finding `json:"warnings"`
	Undo     *Undo     `json:"undo,omitempty"` // only for a cluster that can revert
}

// Finding is one problem or warning.
type Finding struct {
	Code   string `json:"code"`           // the name of a [healthcode.Code]; a newer node may send an unknown one
	Node   string `json:"node,omitempty"` // the affected node
	Text   string `json:"text"`
	Action string `json:"action"`
	Note   bool   `json:"note,omitempty"` // the warning needs no action
}

// Is reports whether the finding has one of the codes.
func (f Finding) Is(codes ...healthcode.Code) bool { return healthcode.Matches(f.Code, codes...) }

// isChosen reports whether a warning only describes what the set-up has chosen, so that nothing needs doing.
// Other warnings with the same codes do need an action.
func (f Finding) isChosen() bool {
	switch {
	case f.Is(healthcode.NoRedundancy):
		return f.Text != twoNodes
	case f.Is(healthcode.ShareFiles):
		return strings.HasPrefix(f.Action, "guard that machine") // and not the warnings of outdated or misplaced shares
	}
	return false
}

// String returns the finding as one line.
func (f Finding) String() string { return f.Text + ": " + f.Action }

func newReport(node string) Report {
	return Report{Well: true, Node: node, Problems: []Finding{}, Warnings: []Finding{}}
}

// addFinding adds a problem, a warning or a note, as the code's row says.
func (r *Report) addFinding(code healthcode.Code, node, text, action string) {
	f := Finding{Code: code.String(), Node: node, Text: text, Action: action, Note: code.IsNote()}
	if code.IsProblem() {
		r.addProblem(f)
	} else {
		r.addWarning(f)
	}
}

func (r *Report) addProblem(f Finding) {
	r.Well = false
	r.Problems = append(r.Problems, f)
}

func (r *Report) addWarning(f Finding) {
	f.Note = f.Note || f.isChosen()
	r.Warnings = append(r.Warnings, f)
}

// HasProblem reports whether there is a problem with that code.
func (r *Report) HasProblem(code healthcode.Code) bool {
	return slices.ContainsFunc(r.Problems, func(f Finding) bool { return f.Code == code.String() })
}

// OnlyElecting reports whether a missing leader is the only problem. A healthy cluster has that
// problem for a moment when it rebalances its leaders.
func (r *Report) OnlyElecting() bool {
	return len(r.Problems) == 1 && r.HasProblem(healthcode.NoLeader)
}

// Unreachable returns the report for an address that did not answer.
func Unreachable(addr, cause string) Report {
	r := newReport("")
	r.addFinding(healthcode.Unreachable, "", fmt.Sprintf("no answer from %s (%s)", addr, cause),
		"start the node, or name another operator port with --addr")
	return r
}

// OfNode judges one node by its public status and the problem type of its /readyz.
func OfNode(p *sysapi.Public, refusal string) Report {
	r, name := newReport(p.Node), p.Node
	if !p.Ready && !p.UnknownSince.IsZero() {
		r.addRestored(p.UnknownSince, p.EarlierRestore)
	}
	if !p.Ready && p.Seal != nil && p.OldFolders == nil {
		r.addFinding(healthcode.Sealed, name, "the cluster was sealed by order",
			"find out who ordered it in the log; then custodians run `cloakroom unseal`")
	}
	if !p.Ready && p.Advice != "" {
		r.addKeptOut(name, p.Advice, p.WaitsFor)
	}
	switch {
	case p.OldFolders != nil:
		r.addFinding(healthcode.OldFolders, name, p.OldFolders.Text, p.OldFolders.Action)
	case p.DiskFailed && !p.Ready:
		r.addFinding(healthcode.DiskFailed, name, "the folder of "+name+" was deleted, or its disk has failed or is frozen", lastCopyAdvice(name))
	case p.Ready, p.Seal != nil:
	case p.Empty:
		r.addFinding(healthcode.Empty, name, name+" is in no cluster yet",
			"run `cloakroom node join` there, or `cloakroom node init` for the first node of a new cluster")
	case p.Stage == "pending" && (p.WaitsFor == nil || p.WaitsFor.Kind == "admission"):
		r.addWaiting(name)
	case p.Stage == "pending":
		r.addStall(healthcode.NodeWaits, name, name+" waits for a custodian", p.WaitsFor)
	case p.Sealed:
		text := name + " is sealed"
		if u := p.Unseal; u != nil && u.Given > 0 {
			text += fmt.Sprintf(" and has %d of %d shares", u.Given, u.Needed)
		}
		if p.ShareCommands != "" && (p.WaitsFor == nil || p.WaitsFor.Kind != "share-command") {
			text += " (" + p.ShareCommands + ")"
		}
		if p.WaitsFor != nil {
			r.addStall(healthcode.Sealed, name, text, p.WaitsFor)
		} else {
			r.addSealed(name, text)
		}
	case p.Stage == "removed":
		r.addFinding(healthcode.Removed, name, name+" was removed from the cluster", "ask another node")
	case p.Stage == "ready" && refusal == "starting":
		r.addStopping(name)
	case p.Reason == sysapi.NoDirectory:
		r.addFinding(healthcode.DirectoryLost, name, name+" cannot start, because "+p.Reason, "keep its folder, and run `cloakroom recover --from BACKUP`")
	case p.WaitsFor != nil:
		r.addStall(healthcode.Starting, name, name+" is starting", p.WaitsFor)
	case p.Stage == "starting" && p.Reason != "":
		r.addFinding(healthcode.Starting, name, name+" is starting, and "+p.Reason,
			"it needs most nodes, so start them; if most are gone for good, see `cloakroom recover --help`")
	case p.Stage == "joining" || p.Stage == "starting":
		r.addRefusal(name, "starting")
	default:
		r.addRefusal(name, refusal)
	}
	return r
}

// addStall adds the problem of a node that has said what its start waits for.
func (r *Report) addStall(code healthcode.Code, node, text string, w *sysapi.Warning) {
	r.addFinding(code, node, text+", and "+w.Text, w.Action)
}

func (r *Report) addSealed(node, text string) {
	r.addFinding(healthcode.Sealed, node, text, "running nodes give it the keys; if most nodes have stopped, run `cloakroom unseal`")
}

func (r *Report) addWaiting(node string) {
	r.addFinding(healthcode.NodeWaits, node, node+" waits for a custodian",
		"run `cloakroom nodes admit "+node+" FINGERPRINT` at another node, with the fingerprint from the log of "+node)
}

// addKeptOut adds the problem "kept-out" with the node's own explanation. A command at the end of that text becomes the action.
func (r *Report) addKeptOut(node, advice string, w *sysapi.Warning) {
	action := "wait; if this lasts, read the log of " + node
	text, command, found := strings.Cut(advice, ": cloakroom ")
	if found {
		action = "`cloakroom " + command + "`"
	} else if w != nil {
		action = w.Action
	}
	r.addFinding(healthcode.KeptOut, node, text, action)
}

func (r *Report) addStopping(node string) {
	r.addFinding(healthcode.Stopping, node, node+" is stopping", "start it again when it has ended")
}

// addRefusal adds the problem of a node that refuses requests. refusal is the problem type.
func (r *Report) addRefusal(node, refusal string) {
	who := node
	if who == "" {
		who = "the node"
	}
	switch refusal {
	case "sealed":
		r.addSealed(node, who+" is sealed")
	case "starting":
		r.addFinding(healthcode.Starting, node, who+" is starting", "wait; if this lasts, check that most nodes run, and read its log")
	case "audit-unavailable":
		r.addFinding(healthcode.AuditUnavailable, node, who+" refuses requests because it cannot write its audit log",
			"make room on that disk, or repair it")
	case "directory-stale", "unavailable":
		r.addFinding(healthcode.CutOff, node, who+" refuses requests because it reaches no majority",
			"start the other nodes, or repair the network; if they are gone for good, see `cloakroom recover --help`")
	default:
		r.addFinding(healthcode.NotReady, node, who+" is not ready", "if this lasts, read its log")
	}
}

// groups collects the Raft groups that share a finding.
type groups struct {
	directory bool
	shards    []string
}

const directoryGroup = -1

func (g *groups) add(shard int) {
	if shard == directoryGroup {
		g.directory = true
	} else {
		g.shards = append(g.shards, fmt.Sprint(shard))
	}
}

func (g *groups) some() bool { return g.directory || len(g.shards) > 0 }

func (g *groups) String() string {
	var parts []string
	if g.directory {
		parts = append(parts, "the directory")
	}
	switch n := len(g.shards); {
	case n == 1:
		parts = append(parts, "shard "+g.shards[0])
	case n > 4:
		parts = append(parts, fmt.Sprintf("%d shards", n))
	case n > 1:
		parts = append(parts, "shards "+strings.Join(g.shards, ", "))
	}
	return strings.Join(parts, " and ")
}

// joinNames lists nodes in a sentence.
func joinNames(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
