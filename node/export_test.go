package node

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/rotation"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/subjects"
	"cloakroom/node/internal/upgrade"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// SetCarrier replaces TCP between nodes.
func (cfg *Config) SetCarrier(c cluster.Carrier) { cfg.carrier = c }

// ChangeCluster makes the node pass the configuration of its cluster through change.
func (cfg *Config) ChangeCluster(change func(*cluster.Config)) { cfg.changeCluster = change }

// DelayIndex makes the node build no search index until release is closed.
func (cfg *Config) DelayIndex(release <-chan struct{}) {
	cfg.beforeIndex = func(ctx context.Context) {
		select {
		case <-release:
		case <-ctx.Done():
		}
	}
}

// DelayLoader makes the node's start pause for that long before it looks for lost shards.
func (cfg *Config) DelayLoader(d time.Duration) {
	cfg.beforeLoad = func(ctx context.Context) { _ = wait.For(ctx, d) }
}

// Gate returns a gate like that of the API.
func (n *Node) Gate() *gate.Gate {
	return &gate.Gate{Log: n.audit, Trail: n.unsealed.Load().trail, Budgets: n.unsealed.Load().budgets, Records: n.keys.Records()}
}

// Operators combines the parts behind the operator server.
type Operators struct {
	*admin.Authorizer
	*admin.Monitor
	*admin.Recoverer
	*admin.Service
}

// Operators returns the parts behind the operator server.
func (n *Node) Operators() Operators {
	all := Operators{Authorizer: n.authorizer, Monitor: n.monitor, Recoverer: n.recoverer}
	if u := n.unsealed.Load(); u != nil {
		all.Service = u.admin
	}
	return all
}

// LossesOfRestore lists the shards whose loss [Node.AcceptRestore] would accept.
func (n *Node) LossesOfRestore() []cloakroom.ShardID { return n.lossesOfRestore() }

// Membership combines the parts that get a node into its cluster.
type Membership struct {
	*membership.Certificates
	*seal.Unsealer
	*membership.JoinServer
	*handover.Giver
}

// Membership returns the parts that get the node into its cluster.
func (n *Node) Membership() Membership {
	return Membership{n.membership.Certs, n.unsealer, n.membership.JoinServer, n.giver}
}

// ClusterPort returns the configuration of the cluster port.
func (n *Node) ClusterPort() (*cluster.Network, error) { return n.port() }

// Revoke proposes the revocation of a principal directly to the directory.
func (n *Node) Revoke(ctx context.Context, name string) error {
	result, err := n.cluster.ProposeDirectory(ctx, &directory.Command{RevokePrincipal: &directory.RevokePrincipal{Name: name}})
	if err != nil {
		return err
	}
	return result.Err()
}

// RemoveDead removes a node that will not come back.
func (n *Node) RemoveDead(ctx context.Context, name string) error {
	result, err := n.cluster.ProposeDirectory(ctx, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}})
	if err != nil {
		return err
	}
	return result.Err()
}

// SealSnapshot is the function with which package cluster encrypts snapshots.
func (n *Node) SealSnapshot(w io.Writer, at cluster.SnapshotInfo) (io.WriteCloser, error) {
	return n.storage.EncryptSnapshot(w, at)
}

// OpenSnapshot is the function with which package cluster decrypts snapshots.
func (n *Node) OpenSnapshot(r io.Reader, at cluster.SnapshotInfo) (io.Reader, error) {
	return n.storage.DecryptSnapshot(r, at)
}

// NoteRead tells long-running work that the node is answering reads.
func (n *Node) NoteRead() { n.local.Reads.Note(time.Now()) }

// CountExpiring starts the count that a status starts, and waits for it.
func (n *Node) CountExpiring() {
	service := n.unsealed.Load().subjects
	before := service.Expiring(0)
	for end := time.Now().Add(time.Second); service.Expiring(0) == before && time.Now().Before(end); {
		<-time.After(100 * time.Microsecond)
	}
}

// Pool returns the memory pool for requests.
func (n *Node) Pool() *securemem.Pool { return n.memory.Pool() }

// LedgerRows returns the number of rows in the ledger of erasures.
func (n *Node) LedgerRows() int { return n.cluster.Status().Erasures }

func (n *Node) TurnStats() api.TurnStats { return n.turns.Stats() }

// Arena returns the record memory.
func (n *Node) Arena() *securemem.Arena { return n.memory.Arena() }

// AuditLines returns what the audit log keeps in memory.
func (n *Node) AuditLines() string { return string(n.audit.Recent(nil)) }

// Trail returns the audit trail of reads.
func (n *Node) Trail() *audittrail.Trail { return n.unsealed.Load().trail }

// AuditCipher implements audit.Keys with the node's keyring.
func (n *Node) AuditCipher(year int, month time.Month) (audit.Cipher, error) {
	return n.keys.Keyring().AuditCipher(year, month)
}

// SweepOnce runs one round of the sweep over all shards.
func (n *Node) SweepOnce(ctx context.Context) error {
	for _, shard := range n.cluster.Directory().Shards {
		if err := errors.Join(n.unsealed.Load().sweeper.Shard(ctx, shard.ID), n.unsealed.Load().sweeper.LinkShard(ctx, shard.ID)); err != nil {
			return err
		}
	}
	return nil
}

// ScrubOne wipes the expired fields of one subject.
func (n *Node) ScrubOne(ctx context.Context, shard cloakroom.ShardID, id cloakroom.Pseudonym) error {
	token, err := n.keys.Records().Token(cloakroom.SubjectField, id)
	if err != nil {
		return err
	}
	return n.unsealed.Load().sweeper.Scrub(ctx, shard, 1, []cloakroom.RecordToken{token})
}

// Subjects counts the living subjects of all shards.
func (n *Node) Subjects() (total int) {
	for _, s := range n.cluster.Status().Shards {
		total += s.Subjects
	}
	return total
}

// LedShards counts the shards that this node leads, and their living subjects.
func (n *Node) LedShards() (shards, subjects int) {
	for _, s := range n.cluster.Status().Shards {
		if s.Leading {
			shards, subjects = shards+1, subjects+s.Subjects
		}
	}
	return shards, subjects
}

// Records counts the records of all shards.
func (n *Node) Records() (total int) {
	for _, s := range n.cluster.Status().Shards {
		total += s.Records
	}
	return total
}

// DomainNumbers makes a list of domain numbers.
func DomainNumbers(numbers ...int) (list []cloakroom.Domain) {
	for _, n := range numbers {
		list = append(list, cloakroom.Domain(n))
	}
	return list
}

// SealIndex returns the Cloakroom-Index header for the indexes.
func (n *Node) SealIndex(at ...cloakroom.Index) string {
	return string(subjects.Opaque{Keys: n.keys.Keyring()}.EncryptIndex(nil, at))
}

// OpenIndex decodes a Cloakroom-Index header.
func (n *Node) OpenIndex(text string) ([]cloakroom.Index, error) {
	return subjects.Opaque{Keys: n.keys.Keyring()}.DecryptIndex(nil, []byte(text))
}

// Leads reports whether this node leads a shard.
func (n *Node) Leads(shard cloakroom.ShardID) bool { return n.cluster.Leads(shard) }

// LeadsDirectory reports whether the node leads the directory.
func (n *Node) LeadsDirectory() bool { return n.cluster.Budgets().Leads() }

// ShardOf returns the shard of a pseudonym.
func (n *Node) ShardOf(id string) cloakroom.ShardID {
	p, err := cloakroom.ParsePseudonym([]byte(id))
	if err != nil {
		panic(err)
	}
	return n.cluster.Directory().ShardOf(n.keys.Records().Slot(p))
}

// DirectoryView returns the newest view of the directory.
func (n *Node) DirectoryView() *directory.View { return n.cluster.Directory() }

// SetStage makes the node report a stage.
func (n *Node) SetStage(s Stage) { n.stage.Set(s) }

// SetSealed puts an opened node into the stage Sealed, as Run does during a start.
func (n *Node) SetSealed() { n.stage.Set(Sealed) }

// RewriteKeyring writes the keyring file as each start does.
func (n *Node) RewriteKeyring() error { return n.unsealer.RewriteKeyring(n.cluster.Directory()) }

// Declare adds domains and principals.
func (n *Node) Declare(ctx context.Context, domains []string, principals []Principal) error {
	service := n.unsealed.Load().subjects
	return errors.Join(commit(ctx, n.cluster, "declare", declarations(domains, principals, service.CredentialOf)), service.Warm())
}

// SetForgetSeconds sets recovery.forget, even below the minimum that operators may set.
func (n *Node) SetForgetSeconds(ctx context.Context, seconds uint32) error {
	settings := n.cluster.Directory().Settings
	settings.ForgetSec = seconds
	return n.cluster.Order(ctx, &directory.Command{SetSettings: &settings})
}

// ShardTime returns the time of this node's replica of a shard.
func (n *Node) ShardTime(shard cloakroom.ShardID) time.Time {
	return time.UnixMilli(int64(n.cluster.ShardTime(shard)))
}

// TakeUnsealedVersion takes the keyring that custodians unsealed, closes it and returns its version.
func (n *Node) TakeUnsealedVersion() (uint64, error) {
	select {
	case ring := <-n.unsealer.Unsealed():
		defer ring.Close()
		return ring.Version(), nil
	default:
		return 0, errors.New("none were brought")
	}
}

// EraseInShard erases a person in the shard only, as if the node died before it wrote to the ledger.
// id is the person's first pseudonym.
func (n *Node) EraseInShard(ctx context.Context, id string) error {
	return n.eraseInShard(ctx, id, command.LinkTombstones)
}

// EraseWithoutLinks is like [Node.EraseInShard], but leaves the tombstones of level 0, which have no links.
func (n *Node) EraseWithoutLinks(ctx context.Context, id string) error {
	return n.eraseInShard(ctx, id, 0)
}

func (n *Node) eraseInShard(ctx context.Context, id string, flags command.Flags) error {
	p, err := cloakroom.ParsePseudonym([]byte(id))
	tokenOf := func(number cloakroom.FieldNumber) cloakroom.RecordToken {
		token, failed := n.keys.Records().Token(number, p)
		err = errors.Join(err, failed)
		return token
	}
	schema := n.cluster.Directory().Schema
	erase := command.Command{Kind: command.Erase, Flags: flags, SchemaEpoch: schema.Epoch,
		Subject: tokenOf(cloakroom.SubjectField), Version: cloakroom.Version{1}}
	for _, f := range schema.Fields {
		erase.Fields = append(erase.Fields, command.Field{Token: tokenOf(f.Number)})
	}
	if err != nil {
		return err
	}
	erase.SortFields()
	results, _, err := n.cluster.Propose(ctx, n.ShardOf(id), []command.Command{erase})
	if err != nil {
		return err
	}
	return results[0].Err(command.Erase)
}

// CreateWithoutIssuer creates a person without values, whose source lacks its issuer as at level 0. It returns the pseudonym.
func (n *Node) CreateWithoutIssuer(ctx context.Context, issuer, subject string) (string, error) {
	records := n.keys.Records()
	handle := records.Handle([]byte(issuer), []byte(subject))
	id, drawErr := records.Draw(records.HandleSlot(handle), n.cfg.Random)
	token, tokenErr := records.Token(cloakroom.SubjectField, id)
	reference, sealErr := records.SealReference(nil, handle, record.Reference{ID: id})
	if err := errors.Join(drawErr, tokenErr, sealErr); err != nil {
		return "", err
	}
	bind := command.Command{
		Kind:        command.Bind,
		SchemaEpoch: n.DirectoryView().Schema.Epoch,
		Subject:     token,
		Version:     cloakroom.Version{1},
		Links:       []command.Link{{Kind: command.Handle, Token: handle, Record: reference}},
	}
	results, _, err := n.cluster.Propose(ctx, n.ShardOf(id.String()), []command.Command{bind})
	if err != nil {
		return "", err
	}
	return id.String(), results[0].Err(command.Bind)
}

// SetFlags changes flags in the directory only.
func (n *Node) SetFlags(ctx context.Context, change directory.SetFlags) error {
	return n.cluster.Order(ctx, &directory.Command{SetFlags: &change})
}

// ReleaseSources takes all sources from a person, as a login did up to 0.12.0, and as the first step of a replacement does.
func (n *Node) ReleaseSources(ctx context.Context, id cloakroom.Pseudonym) error {
	token, err := n.keys.Records().Token(cloakroom.SubjectField, id)
	if err != nil {
		return err
	}
	c := command.Command{Kind: command.Release, Subject: token, Value: command.ReleaseHandles, Version: cloakroom.Version{1}}
	results, _, err := n.cluster.Propose(ctx, n.ShardOf(id.String()), []command.Command{c})
	if err != nil {
		return err
	}
	return results[0].Err(command.Release)
}

// RemoveForward removes the forward of a tied source, as if the node had died before writing it.
func (n *Node) RemoveForward(ctx context.Context, issuer, subject string) error {
	handle := n.keys.Records().Handle([]byte(issuer), []byte(subject))
	shard := n.cluster.Directory().ShardOf(n.keys.Records().HandleSlot(handle))
	var found command.Records
	if err := n.cluster.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{handle}, &found); err != nil {
		return err
	}
	sealed, err := command.DecodeHandle(found.At(0))
	if err == nil {
		_, _, err = n.cluster.Propose(ctx, shard, []command.Command{{Kind: command.Unforward,
			Links: []command.Link{{Kind: command.Handle, Token: handle, Record: sealed}}}})
	}
	return err
}

// ScrubAll wipes the expired fields of up to 100 subjects of a shard.
func (n *Node) ScrubAll(ctx context.Context, shard cloakroom.ShardID) error {
	tokens, err := n.cluster.Living(shard, cloakroom.RecordToken{}, 100)
	if err != nil || len(tokens) == 0 {
		return err
	}
	return n.unsealed.Load().sweeper.Scrub(ctx, shard, 1, tokens)
}

// HoldInDirectory places a legal hold in the directory only, as if the node died before it wrote to
// the shard.
func (n *Node) HoldInDirectory(ctx context.Context, id cloakroom.Pseudonym) error {
	token, err := n.keys.Records().Token(cloakroom.SubjectField, id)
	if err != nil {
		return err
	}
	hold := directory.Flag{Slot: n.keys.Records().Slot(id), Token: directory.ID(token), Kind: directory.LegalHold}
	return n.cluster.Order(ctx, &directory.Command{SetFlags: &directory.SetFlags{Place: []directory.Flag{hold}}})
}

// LatestNow returns the time against which this node checks approvals.
func (n *Node) LatestNow() time.Time { return n.cluster.LatestNow() }

// StoreUnchecked adds a value to a subject of the default domain, and bypasses all limits.
func (n *Node) StoreUnchecked(ctx context.Context, text string, field cloakroom.FieldNumber, value string) error {
	id, _ := cloakroom.ParsePseudonym([]byte(text))
	subject, _ := n.keys.Records().Token(cloakroom.SubjectField, id)
	token, _ := n.keys.Records().Token(field, id)
	sealed, err := n.keys.Records().Seal(nil, token, field, cloakroom.DefaultDomain, 0, false, []byte(value))
	if err != nil {
		return err
	}
	_, _, err = n.cluster.Propose(ctx, n.ShardOf(text), []command.Command{{Kind: command.Merge, Subject: subject, Version: cloakroom.Version{1},
		SchemaEpoch: n.DirectoryView().Schema.Epoch, Fields: []command.Field{{Token: token, Record: sealed}}}})
	return err
}

// NewLinkedID returns a new pseudonym that has the flags of a person, and no record.
func (n *Node) NewLinkedID(ctx context.Context, text string) (string, error) {
	first, _ := cloakroom.ParsePseudonym([]byte(text))
	slot := n.keys.Records().Slot(first)
	id, _ := n.keys.Records().Draw(slot, n.cfg.Random)
	to, _ := n.keys.Records().Token(cloakroom.SubjectField, first)
	from, _ := n.keys.Records().Token(cloakroom.SubjectField, id)
	link := directory.Flag{Slot: slot, Token: directory.ID(from), Kind: directory.Link, First: directory.ID(to)}
	return id.String(), n.cluster.Order(ctx, &directory.Command{SetFlags: &directory.SetFlags{Place: []directory.Flag{link}}})
}

// Keyring returns the node's keys, as a thief with the shares gets them.
func (n *Node) Keyring() *keyring.Keyring { return n.keys.Keyring() }

// Codec returns the codec under the node's keys.
func (n *Node) Codec() *record.Codec { return n.keys.Records() }

// LoginLink returns the directory's link of a source.
func (n *Node) LoginLink(handle cloakroom.RecordToken) (directory.Login, bool) {
	return n.cluster.Login(handle)
}

// StoredRecords returns the token and the encrypted record of a field for every subject of shard 0 that has one.
func (n *Node) StoredRecords(ctx context.Context, field cloakroom.FieldNumber) (tokens []cloakroom.RecordToken, stored [][]byte, err error) {
	subjects, err := n.cluster.Living(0, cloakroom.RecordToken{}, 10_000)
	for i := 0; i < len(subjects) && err == nil; i++ {
		id, _ := n.Codec().IDOf(cloakroom.SubjectField, subjects[i])
		token, _ := n.Codec().Token(field, id)
		var records command.Records
		if err = n.cluster.Read(ctx, 0, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{token}, &records); records.At(0) != nil {
			tokens, stored = append(tokens, token), append(stored, records.At(0))
		}
	}
	return tokens, stored, err
}

// SlowStats returns the counters of the queue of slow values.
func (n *Node) SlowStats() (waiting int, derived, refused uint64) {
	return n.unsealed.Load().subjects.SlowStats()
}

// Upgrader returns the part that raises the cluster's level.
func (n *Node) Upgrader() *upgrade.Upgrader { return n.upgrader }

// Backups returns the service behind the operator port's calls for backups.
func (n *Node) Backups() *backups.Saver { return n.unsealed.Load().backups }

// KeyChanges combines the parts that rotate the data key and replace the shares.
type KeyChanges struct {
	*rotation.Rotator
	*rotation.Rekeyer
}

// Keys returns the parts that rotate the data key and replace the shares.
func (n *Node) Keys() KeyChanges { return KeyChanges{n.rotator, n.rekeyer} }

// NoteBackup tells the directory of a backup that began just now.
func (n *Node) NoteBackup(ctx context.Context) error {
	view := n.cluster.Directory()
	backup := directory.Backup{At: n.cluster.Now().Unix(), Began: view.Epoch, Hash: directory.Digest{1}}
	return n.cluster.Order(ctx, &directory.Command{NoteBackup: &directory.NoteBackup{Backup: backup, Lineage: view.Lineage.ID}})
}

// RecordsBelow counts the records of this node's replicas that have an older epoch.
func (n *Node) RecordsBelow(epoch cloakroom.Epoch) (total int) {
	for _, s := range n.cluster.Directory().Shards {
		_, left := n.cluster.Epochs().Count(s.ID, epoch)
		total += left
	}
	return total
}

// AwaitNextView returns when the directory changes, or after a moment.
func (n *Node) AwaitNextView(ctx context.Context) {
	select {
	case <-n.cluster.ViewChanged():
	case <-time.After(10 * time.Millisecond):
	case <-ctx.Done():
	}
}

// Revert serves a revert for a principal.
func (n *Node) Revert(ctx context.Context, principal string, body io.Reader) (sysapi.Reverted, error) {
	return n.unsealed.Load().subjects.Revert(ctx, audit.Entry{Principal: principal, Request: []byte(time.Now().String())}, body)
}

// AbandonReservation reserves an address for a person, as a writer does before it dies.
func (n *Node) AbandonReservation(ctx context.Context, id, email string) error {
	r := command.Reservation{Token: n.Codec().ValueToken(cloakroom.FirstField+1, []byte(email)), ID: [16]byte{1}}
	_, _, err := n.cluster.Propose(ctx, n.ShardOf(id), []command.Command{r.Command(command.Forward)})
	return err
}

// OrderLevel raises the cluster's level without waiting for the nodes to prepare their folders.
func (n *Node) OrderLevel(ctx context.Context, level uint32) error {
	raise := &directory.RaiseLevel{Level: level, Incarnations: n.cluster.Directory().ActiveIncarnations()}
	return n.cluster.Order(ctx, &directory.Command{RaiseLevel: raise})
}

// Calls returns how many calls of a method this node has made to other nodes.
func (n *Node) Calls(method string) int { return int(n.cluster.Traffic().Calls[method]) }

// HasFreeMemory reports whether the search index could take more record memory.
func (n *Node) HasFreeMemory() bool { return n.cluster.HasFreeMemory(1) }

// LeasedReadReplicas counts this node's read replicas that have a lease.
func (n *Node) LeasedReadReplicas() (count int) {
	for _, s := range n.cluster.Status().Shards {
		if s.ReadReplica && s.Lease.Valid > 0 {
			count++
		}
	}
	return count
}

// Retire is the step of a removal in which the other node ends its audit log.
func (n *Node) Retire(ctx context.Context, name string) error { return n.cluster.Retire(ctx, name) }

// FillAuditLog writes entries of about that many bytes.
func (n *Node) FillAuditLog(bytes int) {
	entry := audit.Entry{Action: "resolve", Outcome: "ok", Value: strings.Repeat("x", 256<<10)}
	for range bytes / len(entry.Value) {
		n.audit.Note(&entry)
	}
}

// APICallers returns the service that identifies the API server's callers.
func (n *Node) APICallers() api.Callers { return apiCallers{n} }

// APIMonitor returns the service that describes the node to them.
func (n *Node) APIMonitor() api.Monitor { return apiMonitor{n} }

// APIRoutes returns the other services behind the API server. The node must have its keys.
func (n *Node) APIRoutes() *api.Routes { return &n.routes }
