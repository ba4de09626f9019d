package backups

import (
	"errors"
	"fmt"
	"io"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/state"
	"cloakroom/internal/backup"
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
}

// Verify decrypts every record of the backup in file, which a describes. It needs no node, and keeps no
// shard in memory. Each value is in guarded memory for a moment. progress gets the number of finished shards.
func Verify(memory *securemem.Memory, file io.ReadSeeker, a *backup.Archive, shares [][]byte, progress func(done, of int)) (*Contents, error) {
	ring, err := openKeyring(memory, a, shares)
	if err != nil {
		return nil, err
	}
	defer ring.Close()
	v := &verifier{file: file, cluster: a.Cluster, ring: ring}
	if v.records, err = record.New(record.Config{Keyring: ring, Memory: memory, Cluster: a.Cluster}); err != nil {
		return nil, err
	}
	defer v.records.Close()
	dir := directory.New()
	if err := v.read(directory.DirectoryGroup, dir.Restore); err != nil {
		return nil, err
	}
	v.fields, v.Erasures, v.Principals = dir.Load().Schema.Fields, dir.ErasureCount(), len(dir.Load().Principals)
	for shard := range a.Shards {
		progress(shard, a.Shards)
		if err := v.read(directory.ShardGroup(cloakroom.ShardID(shard)), func(r io.Reader) error { return state.Scan(r, v.open) }); err != nil {
			return nil, err
		}
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return &v.Contents, backup.WalkAudit(file, a.Cluster, ring, func(_ string, _, _ int, data io.Reader) error {
		n, err := io.Copy(io.Discard, data)
		v.AuditBytes += n
		return err
	})
}

// openKeyring opens the keyring file of a backup. The keyring cannot encrypt records.
func openKeyring(memory *securemem.Memory, a *backup.Archive, shares [][]byte) (*keyring.Keyring, error) {
	public := a.KeyringHeader.Recovery
	collector, err := recovery.NewCollector(recovery.Config{Memory: memory, Cluster: a.Cluster, Public: public})
	if err != nil {
		return nil, err
	}
	defer collector.Close()
	for i, share := range shares {
		_, seed, err := collector.Offer(share)
		if err != nil {
			return nil, fmt.Errorf("share file %d: %w (the backup opens with the shares %s, which the cluster had when it was taken)", i+1, err, public.Fingerprint())
		}
		if seed == nil {
			continue
		}
		defer seed.Destroy()
		ring, _, err := keyring.OpenFile(keyring.Config{Memory: memory, Cluster: a.Cluster,
			NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 0, errors.ErrUnsupported }}, a.Keyring, hybrid.NewIdentity(seed))
		if err == nil && !a.SignedBy(ring) {
			ring.Close()
			return nil, errForged
		}
		return ring, err
	}
	return nil, fmt.Errorf("too few shares: the backup needs %d, and has %d: give each with --share-file", public.Threshold, len(shares))
}

var errForged = errors.New("the keys in the backup have not signed it: somebody has changed it, so use another backup")

type verifier struct {
	Contents
	file    io.ReadSeeker
	cluster directory.ID
	ring    *keyring.Keyring
	records *record.Codec
	fields  []directory.Field
}

// read passes the decrypted snapshot of a group to use, which must read it to its end.
func (v *verifier) read(g directory.GroupID, use func(io.Reader) error) error {
	_, err := v.file.Seek(0, io.SeekStart)
	var part io.Reader
	if err == nil {
		part, err = backup.Find(v.file, g)
	}
	if err == nil {
		part, err = backup.OpenPart(part, v.cluster, g, v.ring)
	}
	if err == nil {
		err = use(part)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", g, err)
	}
	return nil
}

// open decrypts one record of a shard.
func (v *verifier) open(token cloakroom.Token, stored []byte, isSubject bool) error {
	if !isSubject {
		v.Values++
		return v.openValue(token, stored)
	}
	sealed, err := command.DecodeHandle(stored)
	if err != nil {
		subject, _ := command.DecodeSubject(stored) // Scan has checked it
		sealed = subject.Sealed
	}
	if _, reserves := command.DecodeReservation(token, stored); reserves || len(sealed) == 0 {
		return nil // nothing in it is encrypted
	}
	v.Links++
	_, err = v.records.OpenReference(token, sealed)
	return err
}

// openValue finds the field of a value by trying each. Under a wrong field's key, only one token in 64
// decrypts to something that has the form of a pseudonym.
func (v *verifier) openValue(token cloakroom.Token, sealed []byte) error {
	failure := record.ErrRecord
	for i := range v.fields {
		id, err := v.records.IDOf(v.fields[i].Number, token)
		if err != nil {
			return err
		}
		if id[6]>>4 != 4 || id[8]>>6 != 2 {
			continue
		}
		if _, failure = v.records.ValueLen(token, v.fields[i].Number, sealed); failure == nil {
			break
		}
	}
	return failure
}
