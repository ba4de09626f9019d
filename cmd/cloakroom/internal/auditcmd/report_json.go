package auditcmd

import (
	"cloakroom/client"
	"cloakroom/node/audit"
)

// auditReportJSON is the --json form of an [audit.Report].
type auditReportJSON struct {
	Entries uint64           `json:"entries"`
	First   uint64           `json:"first"`
	Proven  uint64           `json:"proven"`
	Begun   int              `json:"begun_anew"`
	Torn    int              `json:"torn"`
	Absent  []uint64         `json:"absent"` // sequence numbers of heads that the files lack
	Faults  []auditFaultJSON `json:"faults"`
	Lost    []audit.Loss     `json:"lost,omitempty"`
	Trimmed []uint64         `json:"trimmed,omitempty"`

	Unclosed   []uint64                   `json:"unclosed,omitempty"` // the last entries of removed nodes' logs that have no end
	Accepted   []client.AcceptedAuditLoss `json:"accepted,omitempty"`
	Unaccepted []client.AuditLoss         `json:"unaccepted,omitempty"`
	Unproven   []auditRangeJSON           `json:"unproven,omitempty"`
	Ignored    []auditLineJSON            `json:"ignored,omitempty"` // the first lines that are no entries
}

type auditRangeJSON struct {
	First  uint64       `json:"first"`
	Last   uint64       `json:"last"`
	Reason audit.Reason `json:"reason"`
	auditLineJSON
}

type auditLineJSON struct {
	Line     uint64 `json:"line,omitempty"`
	File     string `json:"file,omitempty"`
	FileLine uint64 `json:"file_line,omitempty"`
}

func lineJSON(r audit.Report, number uint64) auditLineJSON {
	file, line := r.LocateLine(number)
	return auditLineJSON{Line: number, File: file, FileLine: line}
}

type auditFaultJSON struct {
	Line     uint64 `json:"line"`
	Text     string `json:"text"`
	File     string `json:"file,omitempty"`
	FileLine uint64 `json:"file_line,omitempty"`
}

func reportJSON(r audit.Report) auditReportJSON {
	v := auditReportJSON{
		Entries:    r.Entries,
		First:      r.First,
		Proven:     r.Proven,
		Begun:      r.Begun,
		Torn:       r.Torn,
		Lost:       r.Lost,
		Trimmed:    r.Trimmed,
		Unclosed:   r.Unclosed,
		Accepted:   r.Accepted,
		Unaccepted: r.Unaccepted,
		Absent:     []uint64{},
		Faults:     []auditFaultJSON{},
	}
	for _, head := range r.Absent {
		v.Absent = append(v.Absent, head.Seq)
	}
	for _, f := range r.Faults {
		file, line := r.Locate(f)
		v.Faults = append(v.Faults, auditFaultJSON{Line: f.Line, Text: f.Text, File: file, FileLine: line})
	}
	for _, entries := range r.Unproven {
		line := lineJSON(r, entries.Line)
		v.Unproven = append(v.Unproven, auditRangeJSON{entries.First, entries.Last, entries.Reason, line})
	}
	for _, line := range r.Ignored {
		v.Ignored = append(v.Ignored, lineJSON(r, line))
	}
	return v
}
