package directory

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cloakroom/internal/fieldtype"
)

// byLevel holds, for each cluster level, the names that the level added, separated by white space.
type byLevel [Level + 1]string

// memberLevels gives the level of every member of every type that a command can hold. A command that
// sets a member needs that member's level. The entries of a released level never change.
var memberLevels = map[string]byLevel{
	"Command": {
		0: `Init SetSchema PutPrincipal RevokePrincipal PutDomain SetSettings SetSlots PutNode AdmitNode DrainNode
			RemoveNode PutJoinToken UseJoinToken AddReplica SetReplica DropReplica RefoundGroup SetKeyring SetRecovery
			NextSealing RecordErasures PutAuditHead RequestPrincipal ApprovePrincipal SuspendPrincipal RaiseLevel`,
		1: `Debit SetBudgets PutCanary DropCanary SetFlags AskApproval DecideApproval ConfirmPrincipal RotateToken
			EndOldTokens ExchangeCode KeepReplica RaiseBoot NotePositions NoteWiped ReviveGroup Seeded AcceptLoss`,
		2:  "NoteBackup AcceptRestore UpdateGrant StepRotation BeginRekey ConfirmShare",
		4:  "PutBackupStore",
		7:  "NoteAuditSaved NoteAuditTime AcceptAuditLoss",
		8:  "NoteExpiry",
		9:  "PutPlatform RemovePlatform SetPlatformKeys",
		10: "NoteMemoryOnly SetLoader SpendApproval",
		11: "SetStops SetLogins",
	},
	"AcceptAuditLoss":  {7: "Losses"},
	"AcceptLoss":       {1: "Shard Generation"},
	"AcceptRestore":    {2: "At"},
	"ActorWant":        {3: "Actor Want"},
	"AddReplica":       {0: "Group Seen Replica"},
	"AdmitNode":        {0: "Name Key At"},
	"Approval":         {1: "Kind Description Content By At Expires ApprovedBy", 10: "Target Seen"},
	"ApprovePrincipal": {0: "Name Hash By At"},
	"AuditEntry":       {7: "Seq Hash At"},
	"AuditHead":        {0: "Node Incarnation Seq Hash At", 7: "Chain"},
	"AuditLoss":        {7: "Node First Last Hash By At"},
	"Backup":           {2: "At Began Hash KeyringVersion Epoch", 4: "Indexes", 5: "Overdue"},
	"BackupStore":      {4: "ID Name MaxAgeSec EverySec Oldest Unbounded", 5: "Saved By Failure Earlier Diverged Predecessor"},
	"Budget":           {1: "People Seconds Default"},
	"Canary":           {1: "Name Subject Suspend Spare"},
	"ConfirmPrincipal": {1: "Name"},
	"ConfirmShare":     {2: "Fingerprint Number Cancel At"},
	"Cost":             {2: "Algorithm MemoryMiB Passes"},
	"Count":            {2: "Seconds ByAge"},
	"Cut":              {1: "Keep Collection From Until"},
	"Debit":            {1: "Principal Holder Seq Spent Keep Want For Leader Uptime", 2: "Counts Need Binary Actor", 3: "Actors", 4: "Kind"},
	"DecideApproval":   {1: "Hash By At Reject"},
	"DrainNode":        {0: "Name LeadersOnly Cancel"},
	"DropCanary":       {1: "Name"},
	"DropReplica":      {0: "Group ID"},
	"EndOldTokens":     {1: "Name By"},
	"Erasure":          {0: "Subject Fields Shard Generation Index At", 1: "Version Domain", 4: "Empty", 11: "Revertible"},
	"ExchangeCode":     {1: "Code Credential At"},
	"Field":            {0: "Number Name Type Purposes MaxRetention MaxBytes Retired", 1: "Lines RetentionFrom Cuts Undated", 2: "Search Unique Unchecked RestoreUntil Protection KDF", 3: "Compare Region"},
	"Flag":             {1: "Slot Token Kind Since Purpose", 2: "First", 4: "Due", 5: "Issuer", 11: "Taken By"},
	"Grant":            {0: "Actions Fields AllFields Form Domains AllDomains Purposes Issuers AllIssuers Expires", 1: "Budgets", 2: "RequireActor ActorBudgets", 4: "EraseBudgets ChangeBudgets EraseDelaySec"},
	"GroupInfo":        {0: "Generation Changed Replicas", 8: "ReadReplicas"},
	"Init":             {0: "ClusterID Settings Nodes Directory Shards"},
	"JoinToken":        {0: "Hash Expires By UsedBy", 11: "Epoch"},
	"KeepReplica":      {1: "Group ID Incarnation"},
	"Loader":           {10: "Node Folder Backup Complete Failure"},
	"Login":            {11: "Key Person Issuer Domain Shard"},
	"Loss":             {1: "Had Kept", 10: "From Until"},
	"Minting":          {3: "Lost From"},
	"NodeInfo":         {0: "Name Incarnation Address Zone API Key Boot State LeadersOnly Admitted Last Removed", 1: "Starts"},
	"NoteAuditSaved":   {7: "Node Last"},
	"NoteAuditTime":    {7: "Epoch At Until"},
	"NoteBackup":       {2: "Backup DirectoryOnly Lineage"},
	"NotePositions":    {1: "Node Incarnation Positions Gone At"},
	"NoteExpiry":       {8: "Slots"},
	"NoteWiped":        {1: "Node"},
	"OldToken":         {1: "Credential Ends", 9: "Workload", 10: "Known"},
	"Platform":         {9: "Name Iss KeysURL CA Keys Seconded", 10: "Audience Claim"},
	"PlatformKey":      {9: "ID PKIX"},
	"Position":         {1: "Term Index Forgotten Subjects"},
	"Principal":        {0: "Name Credential Grant Request Suspended Revoked", 1: "Seconded Old Wrap", 3: "Minting TokenKnown", 9: "Workload"},
	"PutAuditHead":     {0: "Head", 7: "Oldest Kept"},
	"PutDomain":        {0: "Name"},
	"PutJoinToken":     {0: "Token At"},
	"PutNode":          {0: "Node Replaces", 1: "Level"},
	"PutPlatform":      {9: "Platform By", 10: "At"},
	"RaiseBoot":        {1: "Node Incarnation Boot"},
	"RaiseLevel":       {0: "Level Incarnations"},
	"RecordErasures":   {0: "Entries"},
	"Recovery":         {0: "Recipient Threshold Shares", 2: "Others"},
	"RefoundGroup":     {0: "Group Seen Replica"},
	"Rekey":            {2: "Order Replaces Recovery Fingerprint Deliveries Revoke Confirmed"},
	"RemoveNode":       {0: "Name Dead"},
	"RemovePlatform":   {9: "Name By"},
	"ReplicaInfo":      {0: "ID Address Node Incarnation State Durable", 1: "Kept"},
	"Request":          {0: "Name Grant Token Credential By At Expires", 1: "WrapSec", 9: "Workload"},
	"ReviveGroup":      {1: "Group Seen Generation Replica Seed Loss"},
	"RevokePrincipal":  {0: "Name By"},
	"RotateToken":      {1: "Name Credential OverlapSec WrapSec By At", 9: "Workload"},
	"Seed":             {1: "Copy Backup"},
	"Seeded":           {1: "Group ID Incarnation"},
	"SetBudgets":       {1: "Name Budgets Unblock By"},
	"SetFlags":         {1: "Lift Place", 11: "IfUnchanged"},
	"SetKeyring":       {0: "Version Hash"},
	"SetLoader":        {10: "Loader Incarnation"},
	"SetLogins":        {11: "Forget Put"},
	"SetPlatformKeys":  {9: "Name Was Keys"},
	"SetReplica":       {0: "Group ID State Seen"},
	"SetSchema":        {0: "ExpectedEpoch Fields", 1: "At Clock"},
	"SetSlots":         {0: "Slots"},
	"Settings":         {0: "Replication RecoveryMode LeaseMillis RetentionSec DeadAfterSec HandoverSec SinglePerson", 1: "Level ForgetSec Strict", 2: "DualControl RotateSec", 4: "RemoveDead", 8: "ReadReplicas"},
	"ShardInfo":        {0: "ID GroupInfo", 1: "Seed Loss"},
	"SetStops":         {11: "Old New"},
	"SpendApproval":    {10: "Hash"},
	"StepRotation":     {2: "From To At Hash Lowest Incarnations Seen"},
	"SuspendPrincipal": {0: "Name By Suspended"},
	"Stop":             {11: "Node Incarnation At"},
	"Target":           {10: "Principal Platform Grant Fields Logins"},
	"UpdateGrant":      {2: "Name Was Grant LifeSec By"},
	"UseJoinToken":     {0: "Hash At Node"},
	"Workload":         {9: "Platform Sub"},
	"Wrap":             {1: "Credential Ends Reused"},
}

// valueLevels gives the level of every value, except the empty one, that an enumerated member can have. Packages
// fieldtype and actions list their own. The entries of a released level never change.
var valueLevels = map[string]byLevel{
	"Cost.Algorithm":        {2: "argon2id scrypt"},
	"Debit.Kind":            {4: "change erase"},
	"Field.Compare":         {3: "canonical"},
	"Field.Protection":      {2: "slow"},
	"Field.RetentionFrom":   {1: "collection last_write"},
	"Field.Search":          {2: "exact partial"},
	"Flag.Kind":             {1: "1 2 3 4", 2: "5", 4: "6", 5: "7 8 9 10"},
	"Grant.Form":            {0: "masked plain"},
	"NodeInfo.State":        {0: "pending draining removed"},
	"ReplicaInfo.State":     {0: "preparing voter leaving", 8: "read-only"},
	"SetReplica.State":      {0: "preparing voter leaving", 8: "read-only"},
	"Settings.RecoveryMode": {0: "continuous periodic none"},
	"Settings.Replication":  {0: "1 3"},
	"StepRotation.To":       {2: "stage switch rewrap forget retire"},
}

// maskNewerValues replaces each enumerated value that is above the cluster's level by one that no program knows. The
// machine then treats cmd as an older program does, which refuses most unknown values but ignores some.
func (v *View) maskNewerValues(cmd *Command) {
	level := v.Settings.Level
	if cmd.Init != nil {
		level = cmd.Init.Settings.Level
	}
	if level == Level {
		return
	}
	eachMember(reflect.ValueOf(cmd), func(typ, member string, value reflect.Value) {
		if needs, _ := valueLevel(typ+"."+member, value); needs > level {
			value.Set(reflect.ValueOf(255).Convert(value.Type())) // as a string, "ÿ"
		}
	})
}

// valueLevel returns the level of a member's value, or 0 if it is not listed.
func valueLevel(member string, value reflect.Value) (level uint32, listed bool) {
	if member == "Field.Type" {
		t := fieldtype.Type(value.String())
		return t.Level(), t.Known()
	}
	if levels, enumerated := valueLevels[member]; enumerated {
		return levels.find(fmt.Sprint(value))
	}
	return 0, false
}

// allows reports whether the cluster's level is high enough for every struct field that cmd sets.
func (v *View) allows(cmd *Command) bool {
	return v.Settings.Level == Level || cmd.needsLevel() <= v.Settings.Level
}

// needsLevel returns the highest level of the members that c sets.
func (c *Command) needsLevel() (level uint32) {
	eachMember(reflect.ValueOf(c), func(typ, member string, _ reflect.Value) {
		own, listed := memberLevels[typ].find(member)
		if !listed {
			own = Level
		}
		level = max(level, own)
	})
	return level
}

// eachMember calls visit for every struct field that is set in v, at any depth.
func eachMember(v reflect.Value, visit func(typ, member string, value reflect.Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		eachMember(v.Elem(), visit)
	case reflect.Slice, reflect.Map:
		if v.Type().Elem().Kind() == reflect.Uint64 {
			break // skips lists of numbers: they have no level, and a debit can list thousands of people
		}
		for _, item := range v.Seq2() {
			eachMember(item, visit)
		}
	case reflect.Struct:
		for member, value := range v.Fields() {
			if !value.IsZero() {
				visit(v.Type().Name(), member.Name, value)
				eachMember(value, visit)
			}
		}
	}
}

// find returns the level that added name, or 0 if none did.
func (b byLevel) find(name string) (level uint32, listed bool) {
	at := slices.IndexFunc(b[:], func(names string) bool { return slices.Contains(strings.Fields(names), name) })
	return uint32(max(at, 0)), at >= 0
}
