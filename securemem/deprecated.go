package securemem

// MaxSlot is the former name of [MaxCell].
//
// Deprecated: Use MaxCell.
const MaxSlot = MaxCell
