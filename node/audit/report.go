package audit

import (
	"slices"

	"cloakroom/internal/sysapi"
)

// maxFaults bounds the faults that a [Report] lists.
const maxFaults = 20

// Report is the result of a [Check].
type Report struct {
	Entries uint64 // number of whole lines, without second copies of them
	First   uint64 // number of the first entry; if above 1, earlier files are missing
	Last    Head   // number and chain hash of the latest entry
	Proven  uint64 // entries that a stored head shows to be unchanged
	Torn    int    // lines cut short, by a crash or a full disk: never acknowledged
	Begun   int    // times the chain restarted, because the node started without its file
	Absent  []Head // heads kept outside the log that match no entry in the files
	Faults  []Fault
	More    int // faults beyond those listed

	unlisted []FaultKind // the kinds of the faults beyond those listed

	// Unproven names every entry that is not among the proven ones, except those of accepted losses and those after the
	// last head that the files lack.
	Unproven []Range
	// AwaitsHead says that some of them are the newest of a running node, which may still report a head.
	AwaitsHead bool
	// Ignored has the first lines that are no entries of the log, such as torn ones.
	Ignored []uint64

	Lost    []Loss   // the losses that restores have recorded
	Trimmed []uint64 // the first entry of each later log whose oldest entries are gone

	// Unclosed has the last entry of each removed node's log that neither an [ActionEnd] nor a [Loss] ends. The node may have
	// answered later calls. That is no fault, because nothing shows that it has.
	Unclosed []uint64

	// Changed has the absent heads that the files contradict, and Missing those whose files were not there.
	// A restore has lost the other absent heads.
	Changed, Missing []Head

	// Accepted has the losses that somebody has accepted, and that are therefore neither faults nor absent.
	// Unaccepted has the other losses, each with the entries that it leaves unproven. An edit is in neither.
	Accepted   []sysapi.AcceptedAuditLoss
	Unaccepted []sysapi.AuditLoss
	lacking    []sysapi.AuditLoss // Unaccepted, with only the entries that are gone

	// For queries: all that the files lack, even if it was trimmed or its loss was accepted.
	gaps        []gap
	absentHeads []absentHead

	files []namedFile
}

// namedFile says which of all lines are those of one file.
type namedFile struct {
	name        string
	first, last uint64
}

// Locate returns the file of a fault, and its line in that file. Both are zero if the file has no name.
func (r Report) Locate(f Fault) (file string, line uint64) { return r.LocateLine(f.Line) }

// LocateLine is like [Report.Locate] for a line number in all files together.
func (r Report) LocateLine(number uint64) (file string, line uint64) {
	for _, named := range r.files {
		if named.first <= number && number <= named.last {
			return named.name, number - named.first + 1
		}
	}
	return "", 0
}

// Edited reports whether the files show a change that no missing file or lost disk explains.
func (r Report) Edited() bool { return r.Has(FaultEdit) || len(r.Changed) > 0 }

// Has reports whether there is a fault of this kind, listed or not.
func (r Report) Has(kind FaultKind) bool {
	listed := slices.ContainsFunc(r.Faults, func(f Fault) bool { return f.Kind == kind })
	return listed || slices.Contains(r.unlisted, kind)
}

// Fault is a place where entries were changed, removed or inserted.
type Fault struct {
	Line uint64 // line number in all files together, from 1
	Text string
	Kind FaultKind
}

// FaultKind says what can explain a [Fault].
type FaultKind int

// The kinds of faults.
const (
	FaultEdit        FaultKind = iota // somebody has changed the files
	FaultMissingFile                  // entries are missing between two files
	FaultUnprovenEnd                  // the heads that would prove the end of an earlier log were lost
	FaultDeleted                      // the oldest entries are gone too early, and audit.keep has not deleted them
)

func (r *Report) addFault(kind FaultKind, line uint64, text string) {
	if len(r.Faults) < maxFaults {
		r.Faults = append(r.Faults, Fault{Line: line, Text: text, Kind: kind})
		return
	}
	r.More++
	r.unlisted = appendNew(r.unlisted, kind)
}

func (r *Report) ignoreLine(line uint64) {
	if len(r.Ignored) < maxFaults {
		r.Ignored = append(r.Ignored, line)
	}
}
