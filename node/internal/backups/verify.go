package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/state"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/seal"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/hybrid"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// Contents counts what [Verify] has opened.
type Contents struct {
	Values     int   `json:"values"`
	Links      int   `json:"links"` // from logins and from the pseudonyms of other domains
	Erasures   int   `json:"erasures"`
	Principals int   `json:"principals"`
	AuditBytes int64 `json:"audit_bytes"`

	Warnings []string `json:"-"`
}

// Opener opens a backup of a set. A file that can seek is read faster.
type Opener func(*backup.Archive) (io.ReadCloser, error)

// Verify decrypts every record that a restore of the set would read, with the keys that it would have. It needs no
// node, and keeps no shard in memory. Each value is in guarded memory for a moment. progress gets the number of
// finished shards. Unless auditOut is "", Verify writes the audit logs into that folder.
func Verify(
	memory *securemem.Memory, set *backup.Set, open Opener, shares [][]byte, auditOut string,
	progress func(done, of int),
) (*Contents, error) {
	newest := set.Files[0]
	ring, err := openKeyring(memory, set, shares)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", newest.Name, err)
	}
	defer ring.Close()
	v := &verifier{openFile: open, ring: ring}
	if v.records, err = record.New(record.Config{Keyring: ring, Memory: memory, Cluster: newest.Cluster}); err != nil {
		return nil, err
	}
	defer v.records.Close()
	var lineage directory.Lineage
	var heads sysapi.AuditHeadList
	for _, a := range set.Directories() {
		dir := directory.New()
		if err := v.readPart(a, directory.DirectoryGroup, dir.Restore); err != nil {
			return nil, err
		}
		if view := dir.Load(); a == newest {
			heads = audittrail.ListHeads(dir.AuditHeads(), dir.AuditState())
			lineage = view.Lineage
			v.fields = view.Schema.Fields
			v.Erasures = dir.ErasureCount()
			v.Principals = len(view.Principals)
		} else if !lineage.Follows(&view.Lineage) {
			return nil, fmt.Errorf("%s and %s are of clusters that went on from different recoveries or restores: "+
				"name the backups of one", newest.Name, a.Name)
		}
	}
	for shard := 0; set.People != nil && shard < set.People.Shards; shard++ {
		progress(shard, set.People.Shards)
		openRecords := func(r io.Reader) error { return state.Scan(r, v.open) }
		if err := v.readPart(set.People, directory.ShardGroup(cloakroom.ShardID(shard)), openRecords); err != nil {
			return nil, err
		}
	}
	logs := &logWriter{dir: auditOut}
	if !newest.Audit { // otherwise the backup itself has the logs
		logs.spans = spans{}
	}
	if err = logs.writeAll(context.Background(), set, ring, open); err == nil && len(logs.damaged) > 0 {
		err = fmt.Errorf("the audit logs: the people are whole, but %d pieces cannot be read; "+
			"delete them, and the next backup saves them again if a node still has the log:\n%s",
			len(logs.damaged), strings.Join(logs.damaged[:min(len(logs.damaged), 10)], "\n"))
	}
	v.AuditBytes = logs.bytes
	v.Warnings = append(logs.keyless, logs.spans.holes(heads)...)
	return &v.Contents, errors.Join(err, logs.markEnds(time.Now()))
}

// openKeyring opens the keyring file of the newest backup, and adds the older keys. The keyring cannot encrypt records.
func openKeyring(memory *securemem.Memory, set *backup.Set, shares [][]byte) (*keyring.Keyring, error) {
	a := set.Files[0]
	public := a.KeyringHeader.Recovery
	collector, err := recovery.NewCollector(recovery.Config{Memory: memory, Cluster: a.Cluster, Public: public})
	if err != nil {
		return nil, err
	}
	defer collector.Close()
	for i, share := range shares {
		_, seed, err := collector.Offer(share)
		if err != nil {
			return nil, fmt.Errorf(
				"share file %d: %w (the backup opens with the shares %s, which the cluster had when it was taken)",
				i+1, err, public.Fingerprint())
		}
		if seed == nil {
			continue
		}
		defer seed.Destroy()
		cfg := keyring.Config{
			Memory:            memory,
			Cluster:           a.Cluster,
			NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 0, errors.ErrUnsupported },
		}
		ring, _, err := keyring.OpenFile(cfg, a.Keyring, hybrid.NewIdentity(seed))
		if err != nil {
			return nil, err
		}
		if err = seal.MergeOlder(cfg, ring, set.OlderKeyrings(), seed); err == nil && !a.SignedBy(ring) {
			err = errForged
		}
		if err != nil {
			ring.Close()
			return nil, err
		}
		return ring, nil
	}
	return nil, fmt.Errorf("too few shares: the backup needs %d, and has %d: give each with --share-file",
		public.Threshold, len(shares))
}

var errForged = errors.New("the keys in the backup have not signed it: somebody has changed it, so use another backup")

type verifier struct {
	Contents
	openFile Opener
	ring     *keyring.Keyring
	records  *record.Codec
	fields   []directory.Field
}

func (v *verifier) read(a *backup.Archive, use func(io.Reader) error) error {
	file, err := v.openFile(a)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := use(file); err != nil {
		return fmt.Errorf("%s: %w", a.Name, err)
	}
	return nil
}

// readPart passes the decrypted snapshot of a group to use, which must read it to its end.
func (v *verifier) readPart(a *backup.Archive, g directory.GroupID, use func(io.Reader) error) error {
	return v.read(a, func(file io.Reader) error {
		part, err := backup.Find(file, g)
		if err == nil {
			part, err = backup.OpenPart(part, a.Cluster, g, v.ring)
		}
		if err == nil {
			err = use(part)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", g, err)
		}
		return nil
	})
}

// open decrypts one record of a shard.
func (v *verifier) open(token cloakroom.RecordToken, stored []byte, isSubject bool) error {
	if !isSubject {
		v.Values++
		return v.openValue(token, stored)
	}
	encrypted, err := command.DecodeHandle(stored)
	if err != nil {
		subject, _ := command.DecodeSubject(stored) // Scan has checked it
		encrypted = subject.Sealed
	}
	if _, reserves := command.DecodeReservation(token, stored); reserves || len(encrypted) == 0 {
		return nil // nothing in it is encrypted
	}
	v.Links++
	_, err = v.records.OpenReference(token, encrypted)
	return err
}

// openValue finds the field of a value by trying each field's key on the record token. Under a wrong key, only one
// token in 64 decrypts to something that has the form of a pseudonym.
func (v *verifier) openValue(token cloakroom.RecordToken, encrypted []byte) error {
	failure := record.ErrRecord
	for i := range v.fields {
		id, err := v.records.IDOf(v.fields[i].Number, token)
		if err != nil {
			return err
		}
		isUUIDv4 := id[6]>>4 == 4 && id[8]>>6 == 2
		if !isUUIDv4 {
			continue
		}
		if _, failure = v.records.ValueLen(token, v.fields[i].Number, encrypted); failure == nil {
			break
		}
	}
	return failure
}
