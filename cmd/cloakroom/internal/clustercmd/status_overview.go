package clustercmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/health"
	"cloakroom/node"
)

// nodeStatus is a node's status document, with the memory fields that the overview shows.
type nodeStatus sysapi.Status[struct {
	Backend, Lock, Erasure string
	ArenaLocked            bool `json:"arena_locked"`
	Locked                 map[string]int64
	Hardening              []struct {
		Name, Detail string
		OK           bool
	}
}]

// overview returns the most important parts of a status document as table rows. They come in groups, the most
// urgent first, with a blank row between two groups.
func overview(document []byte) ([][]string, error) {
	var s nodeStatus
	var public client.Public
	var cluster health.Cluster
	err := errors.Join(json.Unmarshal(document, &s), json.Unmarshal(document, &public), json.Unmarshal(document, &cluster))
	if err != nil {
		return nil, err
	}
	if s.Shards == nil {
		rows := publicRows(&public)
		if !public.Sealed {
			rows = append(rows, []string{"more", "with the token of an operator: --token-file"})
		}
		return append(rows, healthRow), nil
	}
	groups := [][][]string{
		s.stateGroup(&public, &cluster),
		s.replicaGroup(),
		s.dataGroup(),
		s.capacityGroup(),
		s.accessGroup(&public),
		s.protectionGroup(),
		s.identityGroup(&public),
	}
	var rows [][]string
	for _, group := range groups {
		if len(rows) > 0 && len(group) > 0 {
			rows = append(rows, []string{"", ""})
		}
		rows = append(rows, group...)
	}
	return rows, nil
}

// stateGroup says whether the node serves, and what needs attention.
func (s *nodeStatus) stateGroup(public *client.Public, cluster *health.Cluster) (rows [][]string) {
	if r := s.Restore; r != nil && !r.Accepted {
		rows = append(rows, restoredRow(r.UnknownSince))
	}
	rows = append(rows, []string{"ready", yesNo(s.Ready)})
	if names := s.silentNodes(); len(names) > 0 {
		rows = append(rows, []string{"not heard of", strings.Join(names, ", ")})
	}
	rows = append(rows, adviceRows(public)...)
	rows = append(rows, s.waitRows()...)
	if s.Unloaded() == 0 { // the loss can be accepted only after a restore
		rows = append(rows, s.lossRows(cluster)...)
	}
	rows = append(rows, s.nearlyFull()...)
	if s.ClockSkew {
		rows = append(rows, []string{"clocks", "no majority agrees: nothing expires"})
	}
	if s.Level < s.NewestLevel {
		const format = "%d, which lacks the fixes of level %d: `cloakroom health` says what to do"
		rows = append(rows, []string{"level", fmt.Sprintf(format, s.Level, s.NewestLevel)})
	}
	for _, n := range s.Nodes {
		for _, w := range n.Warnings {
			rows = append(rows, []string{cli.Printable(w.Kind), cli.Printable(w.Text + ": " + w.Action)})
		}
	}
	return append(rows, healthRow)
}

// silentNodes returns the names of the other nodes that this node does not hear from.
func (s *nodeStatus) silentNodes() (names []string) {
	for _, n := range s.Nodes {
		if n.Name != s.Node && !n.Alive {
			names = append(names, n.Name)
		}
	}
	return names
}

// waitRows says what the nodes that refuse requests wait for.
func (s *nodeStatus) waitRows() (rows [][]string) {
	var reasons []string // during a restore all nodes give the same one
	for _, n := range cmp.Or(s.Checkup, &sysapi.Checkup{}).Nodes {
		w := n.WaitsFor
		if w == nil || n.Refusal == "" {
			continue
		}
		repeated := s.Unloaded() > 0 && slices.Contains(reasons, w.Text)
		if !repeated {
			reasons = append(reasons, w.Text)
			rows = append(rows, []string{cli.Printable(n.Name + " waits"), cli.Printable(w.Text + ": " + w.Action)})
		}
	}
	return rows
}

// replicaGroup describes the nodes, and the replicas and backups with which the cluster survives their loss.
func (s *nodeStatus) replicaGroup() [][]string {
	rows := [][]string{
		{"nodes", s.nodes()},
		{"directory", fmt.Sprintf("led by %s, %s", cmp.Or(s.Directory.Leader, "nobody"), tolerance(&s.Directory))},
		{"shards", s.shards()},
		{"recovery", s.Recovery},
	}
	return append(rows, backupRows(&s.BackupStatus)...)
}

// dataGroup describes what is stored.
func (s *nodeStatus) dataGroup() [][]string {
	rows := [][]string{
		{"subjects", s.subjects()},
		{"schema epoch", fmt.Sprint(s.Schema)},
	}
	for _, d := range s.Duplicates {
		rows = append(rows, []string{"unique", cli.Printable(health.DuplicatesText(d))})
	}
	rows = append(rows, expiringRows(s.Expiring)...)
	if s.Unclaimed.People > 0 && s.Expiring != nil {
		counted := " (counted at " + s.Expiring.Counted.Format(time.RFC3339) + ")"
		rows = append(rows, []string{"unclaimed", health.UnclaimedText(s.Unclaimed) + counted})
	}
	return append(rows, searchRows(&s.SearchStatus)...)
}

// capacityGroup says how much memory and disk space this node has left.
func (s *nodeStatus) capacityGroup() [][]string {
	inUse := cli.FormatBytes(int64(s.Pool.InUse))
	total := cli.FormatBytes(int64(s.Pool.Total))
	locked, advice := s.lockedRecords()
	rows := [][]string{{"record memory", s.recordMemory() + ", locked: " + locked}}
	if advice != "" {
		rows = append(rows, []string{"to lock the rest", advice})
	}
	rows = append(rows, []string{"request buffers", fmt.Sprintf("%s of %s in use, %d requests refused", inUse, total, s.Pool.Refused)})
	for _, n := range s.Nodes {
		if n.Name == s.Node && n.DiskFree > 0 {
			rows = append(rows, []string{"disk", cli.FormatBytes(n.DiskFree) + " free in the folder of this node"})
		}
	}
	return rows
}

// lockedRecords says how much of the record memory is locked, and how to lock the rest.
func (s *nodeStatus) lockedRecords() (locked, advice string) {
	unlocked := s.Arena.Unlocked
	switch {
	case unlocked == nil || s.Memory.ArenaLocked:
		return yesNo(s.Memory.ArenaLocked), ""
	case s.Memory.Lock == "off":
		return "no", "set memory.lock to auto"
	case *unlocked == 0:
		return "yes, all " + cli.FormatBytes(s.Arena.Mapped) + " in use", ""
	}
	locked = "no, only " + cli.FormatBytes(max(s.Arena.Mapped-*unlocked, 0)) + " of " + cli.FormatBytes(s.Arena.Mapped)
	return locked, "start the node with `ulimit -l unlimited`, which takes root; in systemd with LimitMEMLOCK=infinity; in a container with --ulimit memlock=-1"
}

// accessGroup says who may read and change the data.
func (s *nodeStatus) accessGroup(public *client.Public) [][]string {
	rows := accessRows(s.Access)
	if public.SinglePerson {
		rows = append(rows, singlePerson)
	}
	return append(rows, s.budgetRows()...)
}

// protectionGroup says how this node guards its keys and its memory.
func (s *nodeStatus) protectionGroup() [][]string {
	locked := cli.FormatBytes(s.Memory.Locked["keys"] + s.Memory.Locked["pool"])
	rows := [][]string{
		{"keys and buffers", fmt.Sprintf("%s, lock %s, %s locked", s.Memory.Backend, s.Memory.Lock, locked)},
	}
	if k := s.Keys; k != nil && k.Phase != sysapi.PhaseIdle {
		text := "in the phase " + k.Phase + ": see `cloakroom keys show`"
		rows = append(rows, []string{"key rotation", cli.Printable(text)})
	}
	rows = append(rows, []string{"register erasure", s.Memory.Erasure})
	for _, check := range s.Memory.Hardening {
		state := "holds"
		if !check.OK {
			state = "does not hold"
		}
		rows = append(rows, []string{"hardening: " + check.Name, state + ": " + check.Detail})
	}
	return rows
}

// identityGroup names the release and the cluster.
func (s *nodeStatus) identityGroup(public *client.Public) [][]string {
	rows := [][]string{
		{"version", s.Version},
		{"cluster", s.Cluster},
	}
	if public.ClusterFingerprint != "" {
		rows = append(rows, fingerprintRow(public))
	}
	return rows
}

func backupRows(s *sysapi.BackupStatus) (rows [][]string) {
	if b := s.Backup; b != nil {
		rows = append(rows, []string{"last backup", b.Time.Format(time.RFC3339) + ", hash " + b.Hash})
	}
	if b := s.DirectoryBackup; b != nil {
		rows = append(rows, []string{"last backup of the directory", b.Time.Format(time.RFC3339)})
	}
	return rows
}

// expiringRows returns a row for each field with values that expire soon. e is nil if the status has no count.
func expiringRows(e *sysapi.Expiring) (rows [][]string) {
	if e == nil {
		return nil
	}
	if e.Counted.IsZero() {
		return [][]string{{"expiring", "not counted yet: ask again; the count needs every shard"}}
	}
	for _, f := range e.Fields {
		rows = append(rows, []string{"expiring", fmt.Sprintf("%s: %d of its values within 30 days, the first at %s (counted at %s)",
			cli.Printable(f.Field), f.Values, f.First.Format(time.RFC3339), e.Counted.Format(time.RFC3339))})
	}
	return rows
}

func restoredRow(since time.Time) []string {
	return []string{"restored", "erasures from " + since.Format(time.RFC3339) + " on are unknown, and no value is shown until `cloakroom recover --accept-unknown-erasures`"}
}

func fingerprintRow(status *client.Public) []string {
	return []string{"cluster's fingerprint", status.ClusterFingerprint}
}

var healthRow = []string{"health", "`cloakroom health` says whether the cluster is well, also by its exit code"}

var singlePerson = []string{"single person", "one person can read everything: no second approval, no custodian"}

// publicRows returns the rows of the status that a node gives without a token.
func publicRows(status *client.Public) (rows [][]string) {
	if !status.UnknownSince.IsZero() {
		rows = append(rows, restoredRow(status.UnknownSince))
	}
	if status.Seal != nil {
		rows = append(rows, []string{"sealed by order", status.Seal.At.Format(time.RFC3339) + "; only custodians open the cluster again"})
		for _, n := range status.Seal.Nodes {
			if !n.Sealed {
				rows = append(rows, []string{"not known to be sealed", n.Name + ": " + n.Reason})
			}
		}
	}
	if status.Sealed && status.Seal == nil {
		rows = append(rows, []string{"sealed", "this node has no keys, and serves nothing"})
	}
	rows = append(rows, [][]string{{"node", status.Node}, {"stage", status.Stage}, {"ready", yesNo(status.Ready)}, {"version", status.Version}}...)
	for _, row := range [][]string{{"cluster", status.Cluster}, {"fingerprint", status.Fingerprint}, fingerprintRow(status)} {
		if row[1] != "" {
			rows = append(rows, row)
		}
	}
	if status.SinglePerson {
		rows = append(rows, singlePerson)
	}
	if status.Empty {
		rows = append(rows, []string{"empty", failure.NoNodeYet})
	}
	rows = append(rows, adviceRows(status)...)
	if w := status.WaitsFor; w != nil && w.Kind != "admission" {
		rows = append(rows, []string{"waits", cli.Printable(w.Text + ": " + w.Action)})
	}
	if w := status.WaitsFor; status.Stage == "pending" && (w == nil || w.Kind != sysapi.NoAdmission) {
		rows = append(rows, []string{"waits for", fmt.Sprintf("a custodian to run this against another node: cloakroom nodes admit %s %s", status.Node, status.Fingerprint)})
	}
	if status.Stage == "starting" && status.Advice == "" && status.WaitsFor == nil {
		rows = append(rows, []string{"waits for", "the other nodes, if this takes longer than some seconds: most of them have to run; if they are gone for good, see `recover`"})
	}
	if status.ShareCommands != "" {
		rows = append(rows, []string{"no share", status.ShareCommands})
	}
	if u := status.Unseal; status.Sealed && u != nil && u.Needed > 0 {
		text := fmt.Sprintf("%d of %d shares given, needed if all nodes have stopped or too few run to admit this one", u.Given, u.Needed)
		if u.LapsesSec > 0 {
			text += fmt.Sprintf(", forgotten in %v", time.Duration(u.LapsesSec)*time.Second)
		}
		rows = append(rows, []string{"unseal", text})
	}
	return rows
}

// roleAbsent is the role of a node that has no replica of a shard.
const roleAbsent = "absent"

// subjects counts the people on this node, and says so if the cluster has others.
func (s *nodeStatus) subjects() string {
	if len(s.Shards) == 0 {
		return "not counted until the shards have started"
	}
	text, held := fmt.Sprintf("%d, and %d erased", s.Subjects, s.Erased), 0
	for i := range s.Shards {
		if s.holds(&s.Shards[i]) {
			held++
		}
	}
	if held < len(s.Shards) {
		text += fmt.Sprintf(", in the %d of %d shards that this node holds", held, len(s.Shards))
	}
	return text
}

// nodes lists the cluster's nodes, and marks this node and the silent ones.
func (s *nodeStatus) nodes() string {
	var names []string
	for _, n := range s.Nodes {
		switch {
		case n.Name == s.Node:
			names = append(names, n.Name+" (this one)")
		case n.Alive:
			names = append(names, n.Name)
		default:
			names = append(names, n.Name+" (not heard of)")
		}
	}
	return strings.Join(names, ", ")
}

// nearlyFull returns a row for each nearly full disk or memory.
func (s *nodeStatus) nearlyFull() (rows [][]string) {
	for _, n := range s.Nodes {
		if n.DiskLow {
			rows = append(rows, []string{"nearly full", fmt.Sprintf("the disk of %s, %s free: make room there; with less than %s the cluster may refuse changes",
				n.Name, cli.FormatBytes(n.DiskFree), cli.FormatBytes(node.MinFreeSpace))})
		}
		if n.MemoryLow {
			rows = append(rows, []string{"nearly full", fmt.Sprintf("the record memory of %s, %s left for deposits: `cloakroom health` says what helps", n.Name, cli.FormatBytes(n.MemoryFree))})
		}
	}
	return rows
}

// fillText says how full a node's record memory is, or returns "" if that is unknown.
func fillText(free, room, reclaimable int64) string {
	if room == 0 {
		return ""
	}
	text := fmt.Sprintf("%d%% full", sysapi.Fill(free, room))
	if reclaimable > 0 {
		text += ", compaction is freeing " + cli.FormatBytes(reclaimable)
	}
	return text
}

// recordMemory describes the record memory of this node. Until its room is known, it gives only the size of its records.
func (s *nodeStatus) recordMemory() string {
	for _, n := range s.Nodes {
		if n.Name == s.Node && n.MemoryRoom > 0 {
			return fmt.Sprintf("%s, %s of %s left for deposits", fillText(n.MemoryFree, n.MemoryRoom, n.MemoryReclaimable), cli.FormatBytes(n.MemoryFree), cli.FormatBytes(n.MemoryRoom))
		}
	}
	return fmt.Sprintf("%s of %s used", cli.FormatBytes(s.Arena.Used), cli.FormatBytes(cmp.Or(s.Arena.Deposits, s.Arena.Limit)))
}

// shards summarizes the shards in one line.
func (s *nodeStatus) shards() string {
	if len(s.Shards) == 0 {
		return "not started yet"
	}
	if n := s.Unloaded(); n > 0 {
		return fmt.Sprintf("%d, of which the restore has loaded %d", len(s.Shards), len(s.Shards)-n)
	}
	led := 0
	var least *sysapi.GroupStatus
	var notable []string
	for i := range s.Shards {
		shard := &s.Shards[i].GroupStatus
		if shard.Leading {
			led++
		}
		if least == nil || margin(shard) < margin(least) {
			least = shard
		}
		if text := groupProblem(shard); text != "" {
			notable = append(notable, fmt.Sprintf("shard %d %s", i, text))
		}
	}
	line := fmt.Sprintf("%d, %d led here", len(s.Shards), led)
	switch {
	case least == nil || !least.Majority:
	case least.Leader == "":
		line += ", tolerated losses not known during an election"
	default:
		line += ", each tolerates the loss of " + nodesWord(least.Tolerates)
	}
	const few = 4
	if len(notable) > few {
		notable = append(notable[:few], fmt.Sprintf("%d more (shards list)", len(notable)-few))
	}
	return strings.Join(append([]string{line}, notable...), "; ")
}

func nodesWord(n int) string {
	switch n {
	case 0:
		return "no node"
	case 1:
		return "one node"
	}
	return fmt.Sprintf("%d nodes", n)
}

// margin returns how many more nodes a group can lose. It is negative without a leader or majority.
func margin(g *sysapi.GroupStatus) int {
	switch {
	case !g.Majority:
		return -2
	case g.Leader == "":
		return -1
	}
	return g.Tolerates
}

// tolerance describes how many nodes a group can lose.
func tolerance(g *sysapi.GroupStatus) string {
	switch {
	case !g.Majority:
		return "has no majority: answers nothing"
	case g.Leader == "":
		return "tolerated losses not known during an election"
	}
	return "tolerates the loss of " + nodesWord(g.Tolerates)
}

// groupProblem describes a group's problem as this node sees it, or returns "".
func groupProblem(g *sysapi.GroupStatus) string {
	switch {
	case g.Parked != "":
		return "stopped here: " + g.Parked
	case !g.Majority:
		return "has no majority: answers nothing"
	case g.Leader == "":
		return "has no leader"
	case g.Role == "catching-up" && g.Lag == 0 && g.Applied > 0:
		return "has no vote here"
	case g.Role == "catching-up":
		return fmt.Sprintf("is catching up here, %d entries behind", g.Lag)
	}
	return ""
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// searchRows returns a status row with the progress of the node's search indexes.
func searchRows(s *sysapi.SearchStatus) [][]string {
	var fields []string
	for _, f := range s.Search {
		state := cli.Printable(f.Field) + " ready"
		if f.State != "ready" {
			state = fmt.Sprintf("%s %d of %d shards", cli.Printable(f.Field), f.Indexed, f.Shards)
		}
		if f.State == "no-memory" {
			state += " (record memory is full: see `cloakroom health`)"
		}
		fields = append(fields, state)
	}
	if len(fields) == 0 {
		return nil
	}
	return [][]string{{"search index", strings.Join(fields, ", ") + "; " + cli.FormatBytes(s.SearchBytes)}}
}

// adviceRows returns the status rows that explain why a node does not serve or cannot rejoin.
func adviceRows(status *client.Public) (rows [][]string) {
	if status.Reason != "" {
		rows = append(rows, []string{"not serving", status.Reason})
	}
	if status.Advice != "" {
		rows = append(rows, []string{"attention", status.Advice})
	}
	return rows
}

// accessRows returns the status rows about access control. s is nil if the status lacks that part.
func accessRows(s *sysapi.AccessStatus) (rows [][]string) {
	if s == nil {
		return nil
	}
	state, when := "strict", ""
	if !s.Strict {
		state, when = "not strict: see `cloakroom settings set --help`", " once access is strict"
	}
	rows = append(rows, []string{"access", state})
	if s.FewApprovers {
		rows = append(rows, []string{"dual control", "on, but fewer than two people have the action access, so no new grant can be approved: see `cloakroom principals reinstate --help`"})
	} else if s.DualControl != nil && *s.DualControl {
		rows = append(rows, []string{"dual control", "on"})
	} else if s.DualControl != nil {
		rows = append(rows, []string{"dual control", "off, so one person can act as two: run `cloakroom settings set access.dual_control true`"})
	}
	if s.NoCustodian {
		rows = append(rows, []string{"custodians", "none, so no node can be admitted: create a principal with the action custody"})
	}
	if s.OneShare {
		rows = append(rows, []string{"one share", "opens all data, so its holder needs no second person: see `cloakroom keys rekey --help`"})
	}
	if len(s.NeedApproval) > 0 {
		rows = append(rows, []string{"need approval", strings.Join(s.NeedApproval, ", ") + ": cannot change stored people" + when + "; see `cloakroom principals confirm`"})
	}
	if len(s.EraseSomeFields) > 0 {
		rows = append(rows, []string{"lack fields", strings.Join(s.EraseSomeFields, ", ") + ": cannot erase a person" + when + ", which takes all fields"})
	}
	if s.AnyPurpose > 0 {
		rows = append(rows, []string{"any purpose", fmt.Sprintf("%d of the grants; see `cloakroom principals list`", s.AnyPurpose)})
	}
	if s.Waiting > 0 {
		rows = append(rows, []string{"approvals", fmt.Sprintf("%d waiting; see `cloakroom approvals list`", s.Waiting)})
	}
	return rows
}

// budgetRows returns a status row with the principals that have no budget, if there are any.
func (s *nodeStatus) budgetRows() [][]string {
	if len(s.NoBudget) == 0 {
		return nil
	}
	const few = 10
	names := strings.Join(s.NoBudget[:min(len(s.NoBudget), few)], ", ")
	if len(s.NoBudget) > few {
		names += fmt.Sprintf(" and %d more", len(s.NoBudget)-few)
	}
	return [][]string{{"no budget", names + " may read any number of people"}}
}
