package entry

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/node/audit"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// ownShares are the shares of Config.ShareFiles. The mutex of unsealing guards them.
type ownShares struct {
	list   []ownShare // nil once the node has its keys and has checked them
	needed int        // the cluster's threshold; 0 until they are checked
	failed bool       // the node cannot unseal itself with them, and the log says why
}

func (o *ownShares) wipe() {
	for _, own := range o.list {
		own.text.Destroy()
	}
	o.list = nil
}

// has reports whether a file holds that share.
func (o *ownShares) has(share []byte) (found bool) {
	for _, own := range o.list {
		own.text.Use(func(buf []byte) { found = subtle.ConstantTimeCompare(shareIn(buf), shareIn(share)) == 1 || found })
	}
	return found
}

// addTo offers the shares to g, and returns the seed if g then has enough.
func (o *ownShares) addTo(g *recovery.Gathering) (have recovery.Progress, seed *securemem.Secret, err error) {
	for _, own := range o.list {
		own.text.Use(func(buf []byte) { have, seed, err = g.Offer(shareIn(buf)) })
		if seed != nil || err != nil && !errors.Is(err, cloakroom.ErrShare) { // ErrShare: g may already have this share
			return have, seed, err
		}
	}
	return g.Progress(), nil, nil
}

// ReadShareFiles reads the node's shares, and checks them against its keyring file. A new node
// has no such file, and checks them when it writes one. Harden the process first.
func (d *Door) ReadShareFiles() error {
	if len(d.cfg.ShareFiles) == 0 {
		return nil
	}
	if d.cfg.Folder == nil {
		return errors.New("a node without a folder has no use for share files")
	}
	o := &d.unsealing.own // not shared yet
	for _, path := range d.cfg.ShareFiles {
		own, err := readShareFile(d.cfg.Memory, path)
		if err != nil {
			return err
		}
		twice := slices.ContainsFunc(o.list, func(other ownShare) bool { return other.number == own.number })
		if o.list = append(o.list, own); twice {
			return &ShareFileError{path, fmt.Errorf("another file holds share %d too", own.number)}
		}
	}
	file, missing := d.cfg.Folder.Keyring()
	if header, damaged := keyring.ReadFileHeader(file); missing == nil && damaged == nil {
		return d.checkOwnShares(&header.Recovery)
	}
	return nil
}

// checkOwnShares returns an error unless the shares are those of the cluster.
func (d *Door) checkOwnShares(public *recovery.Public) (err error) {
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.own.list) == 0 || u.own.needed > 0 {
		return nil
	}
	for _, own := range u.own.list {
		own.text.Use(func(buf []byte) { _, err = recovery.CheckShare(d.cfg.Memory, public, shareIn(buf)) })
		if err != nil {
			return &ShareFileError{own.path, err}
		}
	}
	u.own.needed = public.Threshold
	d.cfg.Logger.Info("the share files are valid", "shares", len(u.own.list), "needed", public.Threshold)
	return nil
}

// dropShares wipes the shares that a node with keys no longer needs: those of custodians, and
// its own once they are checked.
func (d *Door) dropShares() {
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.gathering != nil {
		u.gathering.Close()
		u.gathering = nil
	}
	if u.own.needed > 0 {
		u.own.wipe()
	}
}

// OwnShares returns how many valid share files the node had at its start, and how many shares an unseal takes.
func (d *Door) OwnShares() (have, needed int) {
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.needed == 0 {
		return 0, 0
	}
	return len(d.cfg.ShareFiles), u.own.needed
}

// unsealItself opens the keyring file if the share files are enough, and reports whether it did.
// Call it after the other nodes were asked for the keys, so that their refusal counts.
func (d *Door) unsealItself(ctx context.Context) bool {
	if have, needed := d.OwnShares(); have == 0 || have < needed {
		return false
	}
	if d.rejoined || d.creds.waits() {
		return false // it has rejoined, and its keyring file is from before its removal
	}
	if r := d.refusal.Load(); r != nil && r.Verdict.Final() || d.leftAddress() != "" {
		return false // this may be a clone of the machine, so people decide
	}
	u := &d.unsealing
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.failed {
		return false
	}
	if u.own.failed = d.cfg.Folder.Removed(); u.own.failed {
		d.cfg.Logger.Warn("this node was removed from the cluster, so it does not unseal itself")
		return false
	}
	err := d.beginUnseal()
	var seed *securemem.Secret
	if err == nil {
		_, seed, err = u.own.addTo(u.gathering)
	}
	if seed == nil {
		err = cmp.Or(err, cloakroom.ErrShare)
	} else {
		err = d.openWith(ctx, seed, "share files")
	}
	// The audit log reports its own trouble, and may recover. The next round tries again.
	if u.own.failed = err != nil && !errors.Is(err, cloakroom.ErrAuditUnavailable); u.own.failed {
		d.cfg.Logger.Error("this node cannot unseal itself, and waits for the keys from another", "error", err)
	}
	return err == nil
}

// NoteRemoval keeps this node from unsealing itself until it is a member again. Otherwise
// the nodes that a recovery left out would serve their old data whenever the survivor is off.
func (d *Door) NoteRemoval() {
	if len(d.cfg.ShareFiles) == 0 {
		return
	}
	if err := d.cfg.Folder.MarkRemoved(); err != nil {
		d.cfg.Logger.Error("cannot note the removal of this node: take its share files away", "error", err)
	}
}

// recordOwnShares writes an audit entry that names the share files about to be used.
func (d *Door) recordOwnShares(ctx context.Context) error {
	var numbers []string
	for _, own := range d.unsealing.own.list {
		numbers = append(numbers, strconv.Itoa(own.number))
	}
	if len(numbers) == 0 {
		return nil
	}
	var id [16]byte
	_, _ = io.ReadFull(d.cfg.Random, id[:]) // an entry without an id is better than none
	err := d.cfg.Audit.Write(ctx, &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: d.cfg.Name,
		Action: "unseal-files", Target: "shares " + strings.Join(numbers, ", "), Outcome: "ok"})
	if err != nil {
		return errors.Join(cloakroom.ErrAuditUnavailable, err)
	}
	return nil
}
