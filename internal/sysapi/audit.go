package sysapi

import "time"

// AuditCoverage says whether an answer from the audit logs is complete.
type AuditCoverage struct {
	// From and To are the whole hours that were searched. A zero end is open.
	From     time.Time  `json:"from,omitzero"`
	To       time.Time  `json:"to,omitzero"`
	Logs     []string   `json:"logs"` // the nodes whose logs were searched
	Complete bool       `json:"complete"`
	Gaps     []AuditGap `json:"gaps"`
}

// AuditGap is one reason why reads may be missing from an answer.
type AuditGap struct {
	Node   string `json:"node,omitempty"`
	Detail string `json:"detail"`
}

// ReadersQuery asks who has read a person.
type ReadersQuery struct {
	Subject string    `json:"subject"` // any pseudonym of the person
	From    time.Time `json:"from,omitzero"`
	To      time.Time `json:"to,omitzero"`
}

// Readers answers a [ReadersQuery].
type Readers struct {
	Reads []Reading `json:"reads"` // oldest first
	AuditCoverage
}

// Reading stands for the reads of one person, of one kind, on one day in UTC.
type Reading struct {
	First     time.Time `json:"first"`
	Hours     []int     `json:"hours"` // of that day in which there was a read, ascending
	Principal string    `json:"principal"`
	Address   string    `json:"address"`
	Action    string    `json:"action"`
	Fields    []string  `json:"fields"`
	Form      string    `json:"form"`
	Purpose   string    `json:"purpose"`
}

// SeenQuery asks whom a principal has read.
type SeenQuery struct {
	Principal string    `json:"principal"`
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	After     string    `json:"after,omitempty"` // Next of the previous page
}

// Seen is one page of the answer to a [SeenQuery].
type Seen struct {
	People []SeenPerson `json:"people"`         // by id
	Next   string       `json:"next,omitempty"` // empty on the last page
	AuditCoverage
}

// SeenPerson is somebody whom a principal has read.
type SeenPerson struct {
	ID     string    `json:"id"` // the pseudonym that the principal used
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"` // more reads may have followed in that hour
	Fields []string  `json:"fields"`
}

// AuditExport asks for the list of a node's audit files or, with File, for a piece of one.
type AuditExport struct {
	Node   string `json:"node"`
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// AuditPiece answers an [AuditExport].
type AuditPiece struct {
	Files []string `json:"files,omitempty"` // oldest first
	Data  []byte   `json:"data,omitempty"`  // as stored, so it may be compressed
	More  bool     `json:"more,omitempty"`  // the file goes on
}
