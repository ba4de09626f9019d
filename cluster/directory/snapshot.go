package directory

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"

	"cloakroom"
)

// SnapshotFormat is the number of the snapshot encoding. docs/reference/storage-format.md#the-directory has the
// table of its bytes. The rows of the ledger are in insertion order.
//
// From cluster level 1 on, snapshots have format 2, whose rows have 48 bytes. From level 2 on, they have format 3
// if any budget stores person hashes. The hashes then follow the JSON object; see appendHashes. From level 3 on,
// they have format 4 if there are packed accounts, which follow the hashes; see writePacked. From level 11 on, they
// have format 5 if there are links of logins, which follow any packed accounts.
const (
	SnapshotFormat = 1
	snapshotMarked = 2
	snapshotHashes = 3
	snapshotPacked = 4
	snapshotLogins = 5
)

// rowWidth returns the bytes of a row in a snapshot of that format.
func rowWidth(format byte) int {
	if format >= snapshotMarked {
		return markedBytes
	}
	return rowBytes
}

// MaxSnapshotBytes bounds the JSON object of a snapshot at cluster level 0. From level 1 on there is no bound, because flags and
// budgets can need more, and a snapshot that was written must be readable.
const MaxSnapshotBytes = 64 << 20

// Image is a snapshot of the directory at one log index.
type Image struct {
	Index uint64 `json:"index"`
	Hash  Digest `json:"hash"`
	View  *View  `json:"view"`

	AuditHeads []AuditHead        `json:"audit_heads,omitempty"`
	Holdings   map[string]Holding `json:"holdings,omitempty"` // present from cluster level 1 on
	Spending   spendingImage      `json:"spending,omitzero"`  // present from cluster level 1 on
	Audit      AuditState         `json:"audit,omitzero"`     // present from cluster level 7 on

	// Yield, if not nil, is called often while WriteTo sorts, which writes nothing for a long time.
	Yield func() `json:"-"`

	ledger ledgerSnapshot
	logins []Login
	format byte      // format of the snapshot that the image was read from
	sorted sync.Once // the first WriteTo sorts the people of budgets and the logins, so that Snapshot is quick
}

// Snapshot returns the present state. It copies only the spending, the logins and the list of the
// ledger's chunks: views are immutable, and so are chunks that an image holds.
func (m *Machine) Snapshot() *Image {
	return &Image{Index: m.index, Hash: m.hash, View: m.Load(), AuditHeads: m.AuditHeads(), Holdings: m.Holdings(),
		Audit: m.AuditState(), Spending: m.spending.image(), ledger: m.ledger.snapshot(), logins: m.logins.all()}
}

// WriteTo writes the image; the same state gives the same bytes.
func (i *Image) WriteTo(w io.Writer) (int64, error) {
	format := byte(SnapshotFormat)
	if has := i.View.Features(); len(i.logins) > 0 {
		format = snapshotLogins
	} else if len(i.Spending.Packed) > 0 {
		format = snapshotPacked
	} else if has.LargeBudgets() && i.Spending.hashCount > 0 {
		format = snapshotHashes
	} else if has.LedgerTombstones() {
		format = snapshotMarked
	}
	yield := i.Yield
	if yield == nil {
		yield = func() {}
	}
	i.sorted.Do(func() {
		i.Spending.sortHashes(format >= snapshotHashes, yield)
		sortLogins(i.logins, yield)
	})
	data, err := i.appendHead([]byte{format})
	if err != nil {
		return 0, fmt.Errorf("write directory snapshot: %w", err)
	}
	if format >= snapshotHashes {
		data = i.Spending.appendHashes(data)
	}
	n, err := w.Write(data)
	var packed, logins, rows int64
	if err == nil {
		packed, err = i.Spending.writePacked(w)
	}
	if err == nil && format == snapshotLogins {
		logins, err = writeLogins(w, i.logins)
	}
	if err == nil {
		rows, err = i.ledger.writeTo(w, rowWidth(format))
	}
	if err != nil {
		err = fmt.Errorf("write directory snapshot: %w", err)
	}
	return int64(n) + packed + logins + rows, err
}

// appendHead appends the JSON object and its length to dst.
func (i *Image) appendHead(dst []byte) ([]byte, error) {
	body, err := json.Marshal(i)
	if err != nil {
		return nil, err
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(body))), body...), nil
}

// Release does nothing, because an image holds no resources.
func (i *Image) Release() {}

// Restore replaces the state with a snapshot that [Image.WriteTo] wrote. After an error the state is
// unchanged.
func (m *Machine) Restore(r io.Reader) error {
	in := bufio.NewReader(r)
	image, err := readHead(in)
	if err != nil {
		return fmt.Errorf("restore directory: %w", err)
	}
	if image.format >= snapshotHashes {
		if err := image.Spending.readHashes(in); err != nil {
			return fmt.Errorf("restore directory: people of budgets: %w", err)
		}
		if err := image.Spending.readPacked(in); err != nil {
			return fmt.Errorf("restore directory: people of budgets: %w", err)
		}
	}
	if image.format == snapshotHashes && image.Spending.hashCount == 0 {
		return fmt.Errorf("restore directory: people of budgets: %w", cloakroom.ErrMalformed)
	}
	logins := &loginTable{}
	if image.format == snapshotLogins {
		if logins, err = readLogins(in); err != nil {
			return fmt.Errorf("restore directory: %w", err)
		}
	}
	erasures, err := readLedger(in, image.View, rowWidth(image.format))
	if err != nil {
		return fmt.Errorf("restore directory: %w", err)
	}
	m.index, m.hash = image.Index, image.Hash
	m.ledger.replace(erasures)
	m.logins.replace(logins)
	m.heads.Store(&image.AuditHeads)
	m.audit.Store(&image.Audit)
	m.holdings.Store(&image.Holdings)
	m.spending.restore(&image.Spending)
	m.decisions.Add(1)
	m.changed.Store(image.Index)
	m.urgent.Store(image.Index)
	m.undone.Store(image.Index) // the snapshot may cover an undo
	m.view.Store(image.View.indexed())
	return nil
}

// readHead reads the format and the JSON object of a snapshot, and validates them.
func readHead(r io.Reader) (*Image, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, cloakroom.ErrMalformed
	}
	size := binary.BigEndian.Uint32(head[1:])
	switch {
	case head[0] < SnapshotFormat || head[0] > snapshotLogins:
		return nil, fmt.Errorf("unknown format %d", head[0])
	case size > MaxSnapshotBytes && head[0] == SnapshotFormat:
		return nil, cloakroom.ErrTooLarge
	}
	// Grow the buffer while reading, so that a false length allocates no memory.
	body, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil || len(body) != int(size) {
		return nil, fmt.Errorf("cut short: %w", cloakroom.ErrMalformed)
	}
	image := &Image{format: head[0]}
	if err := json.Unmarshal(body, image); err != nil || !image.Spending.valid() {
		return nil, cloakroom.ErrMalformed
	}
	hasPacked := len(image.Spending.Packed) > 0
	if image.format != snapshotLogins && hasPacked != (image.format == snapshotPacked) {
		return nil, cloakroom.ErrMalformed
	}
	if fault := image.View.fault(); fault != "" {
		return nil, fmt.Errorf("%s: %w", fault, cloakroom.ErrMalformed)
	}
	has := image.View.Features()
	allowed := [...]bool{
		SnapshotFormat: true,
		snapshotMarked: has.LedgerTombstones(),
		snapshotHashes: has.LargeBudgets(),
		snapshotPacked: has.PackedActors(),
		snapshotLogins: has.LoginLinks(),
	}
	if !allowed[image.format] {
		return nil, fmt.Errorf("format %d at level %d: %w", image.format, has, cloakroom.ErrMalformed)
	}
	if fault := headsFault(image.AuditHeads); fault != "" {
		return nil, fmt.Errorf("%s: %w", fault, cloakroom.ErrMalformed)
	}
	if len(image.Audit.Chains) > MaxAuditChains || len(image.Audit.Accepted) > MaxAuditLosses {
		return nil, fmt.Errorf("too many audit chains or losses: %w", cloakroom.ErrMalformed)
	}
	again, err := image.appendHead(nil)
	if err != nil || !bytes.Equal(again[4:], body) {
		return nil, fmt.Errorf("not canonical: %w", cloakroom.ErrMalformed)
	}
	image.View.Schema = newSchema(image.View.Schema.Epoch, image.View.Schema.Fields)
	return image, nil
}

// membershipFault returns what is wrong with the nodes, join tokens and groups of a decoded view, or "".
func (v *View) membershipFault() string {
	if v.Epoch == 0 {
		if len(v.Nodes) > 0 || len(v.Directory.Replicas) > 0 || len(v.Shards) > 0 || len(v.JoinTokens) > 0 {
			return "nodes or groups before the first command"
		}
		return ""
	}
	if fault := nodesFault(v.Nodes); fault != "" {
		return fault
	}
	if fault := tokensFault(v.JoinTokens); fault != "" {
		return fault
	}
	return v.groupsFault()
}

// fault returns what is wrong with a decoded view, or "". It checks the invariants that look-ups rely on.
func (v *View) fault() string {
	if v == nil || v.Schema == nil || v.SlotTable == nil {
		return "incomplete"
	}
	for i := range v.Schema.Fields {
		if i > 0 && v.Schema.Fields[i].Number <= v.Schema.Fields[i-1].Number {
			return "fields out of order"
		}
	}
	for i, p := range v.Principals {
		if p == nil || i > 0 && p.Name <= v.Principals[i-1].Name {
			return "principals out of order"
		}
	}
	for i := range v.Platforms {
		if i > 0 && v.Platforms[i].Name <= v.Platforms[i-1].Name {
			return "platforms out of order"
		}
	}
	if fault := v.requestsFault(); fault != "" {
		return fault
	}
	if v.ExpiredSlots != nil && len(v.ExpiredSlots) != slotSetBytes {
		return "malformed set of slots"
	}
	if v.FoundingLevel > v.Settings.Level {
		return "founded above the present level"
	}
	if len(v.Canaries) > MaxCanaries || slices.Contains(v.Canaries, nil) {
		return "malformed list of canaries"
	}
	for i, d := range v.Domains {
		if int(d.Number) != i {
			return "domains out of order"
		}
	}
	if fault := v.membershipFault(); fault != "" {
		return fault
	}
	if v.Recovery != nil && v.Recovery.fault() != "" {
		return v.Recovery.fault()
	}
	for _, shard := range v.SlotTable {
		if int(shard) >= max(len(v.Shards), 1) {
			return "a slot names an unknown shard"
		}
	}
	return ""
}
