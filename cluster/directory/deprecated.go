package directory

import "time"

// Deprecated: Use [RaiseBoot].
type CountOn = RaiseBoot

// Deprecated: Use [Machine.RecoverAlone].
func (m *Machine) GoOnAlone(s *Survivor) error { return m.RecoverAlone(s) }

// Deprecated: Use [NodeInfo.LastIncarnation].
func (n *NodeInfo) LastLife() string { return n.LastIncarnation() }

// Deprecated: Use [NodeInfo.Active].
func (n *NodeInfo) Seated() bool { return n.Active() }

// Deprecated: Use [View.StoresOnDisk].
func (v *View) Keeps(g GroupID) bool { return v.StoresOnDisk(g) }

// Deprecated: Use [View.LogSurvives].
func (v *View) Lives(r *ReplicaInfo) bool { return v.LogSurvives(r) }

// Deprecated: Use [View.ActiveIncarnations].
func (v *View) LivesSeated() []string { return v.ActiveIncarnations() }

// Deprecated: Use [View.ApprovalValid].
func (v *View) Stands(a *Approval, at int64) bool { return v.ApprovalValid(a, at) }

// Deprecated: Use [View.RegrantNeedsSecond].
func (v *View) TakesTwo(p *Principal) bool { return v.RegrantNeedsSecond(p) }

// Deprecated: Use [View.TokenNeedsSecond].
func (v *View) TokenTakesTwo(p *Principal) bool { return v.TokenNeedsSecond(p) }

// Deprecated: Use [Debit].
type Claim = Debit

// Deprecated: Use [IsDebit].
func IsClaim(data []byte) bool { return IsDebit(data) }

// Deprecated: Use [StampDebit].
func StampClaim(data []byte, incarnation string, uptime time.Duration) ([]byte, error) {
	return StampDebit(data, incarnation, uptime)
}
