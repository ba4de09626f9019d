package sysapi

import "cloakroom/internal/healthcode"

// AwaitCompaction replaces the advice to add memory while compaction is freeing some.
const AwaitCompaction = "wait, and add no memory yet, because compaction is freeing the room of erased values"

// Warning is something on one node that a person should fix.
type Warning struct {
	Kind   string `json:"kind"` // in a [Condition], the name of a [healthcode.Code]
	Text   string `json:"text"` // names the node and the fault
	Action string `json:"action"`
}

// Is reports whether the warning's kind is one of the codes.
func (w Warning) Is(codes ...healthcode.Code) bool { return healthcode.Matches(w.Kind, codes...) }

// DiskFailed reports whether the node has a warning of the kind [healthcode.DiskFailed]. It then has no other.
func (c *Condition) DiskFailed() bool {
	return len(c.Warnings) > 0 && c.Warnings[0].Is(healthcode.DiskFailed)
}
