package directory

import (
	"slices"

	"cloakroom"
)

// slotSetBytes is the length of [View.ExpiredSlots], which has a bit for each slot.
const slotSetBytes = cloakroom.Slots / 8

// NoteExpiry records that subjects in these slots have expired. The sweep sends it before it wipes them, because a
// wiped subject leaves no trace in its shard.
type NoteExpiry struct {
	Slots []cloakroom.Slot `json:"slots"`
}

// MayHaveExpired reports whether the sweep may ever have wiped a subject in a slot.
func (v *View) MayHaveExpired(slot cloakroom.Slot) bool {
	return v.ExpiredSlots == nil || v.ExpiredSlots[slot/8]&(1<<(slot%8)) != 0
}

// KeepsEverybody reports whether a slot still has a record, or a tombstone, of every subject that was ever stored in
// it.
func (v *View) KeepsEverybody(slot cloakroom.Slot) bool {
	restarted := v.Lineage.Serial > 0 || v.Restarts() > 0
	return !restarted && !v.MayHaveExpired(slot)
}

func noteExpiry(next *View, cmd *NoteExpiry) Result {
	if slices.ContainsFunc(cmd.Slots, func(slot cloakroom.Slot) bool { return slot >= cloakroom.Slots }) {
		return invalid("a slot is out of range")
	}
	added := slices.DeleteFunc(slices.Clone(cmd.Slots), next.MayHaveExpired)
	if len(added) == 0 {
		return already()
	}
	next.ExpiredSlots = slices.Clone(next.ExpiredSlots)
	for _, slot := range added {
		next.ExpiredSlots[slot/8] |= 1 << (slot % 8)
	}
	return Result{}
}
