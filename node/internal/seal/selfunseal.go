package seal

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// ownShares are the shares of the share files and commands. Unsealer.mu guards them.
type ownShares struct {
	list   []ownShare // nil once the node has its keys and has checked them
	needed int        // the cluster's threshold; 0 until they are checked
	set    string     // fingerprint of the shares that they were checked against
	stale  int        // files and commands whose shares are not, or no longer, those of the keyring file
	used   bool       // they have taken part in the unseal
	valid  bool       // they were enough for an unseal when they were wiped
	failed bool       // the node cannot unseal itself with them, and the log says why
}

func (o *ownShares) wipe() {
	for _, own := range o.list {
		own.text.Destroy()
	}
	o.list = nil
}

// enough reports whether the shares open the keyring file without custodians.
func (o *ownShares) enough() bool { return o.needed > 0 && len(o.list) >= o.needed }

func (o *ownShares) hasNumber(number int) bool {
	return slices.ContainsFunc(o.list, func(own ownShare) bool { return own.number == number })
}

// has reports whether the node has that share.
func (o *ownShares) has(share []byte) (found bool) {
	for _, own := range o.list {
		own.text.Use(func(buf []byte) { found = subtle.ConstantTimeCompare(shareIn(buf), shareIn(share)) == 1 || found })
	}
	return found
}

// addTo offers the shares to g, and returns the seed if g then has enough.
func (o *ownShares) addTo(g *recovery.Collector) (have recovery.Progress, seed *securemem.Secret, err error) {
	for _, own := range o.list {
		own.text.Use(func(buf []byte) { have, seed, err = g.Offer(shareIn(buf)) })
		if seed != nil || err != nil && !errors.Is(err, cloakroom.ErrShare) { // ErrShare: g may already have this share
			return have, seed, err
		}
	}
	return g.Progress(), nil, nil
}

// readShareFiles reads the node's shares, and checks them against its keyring file. A new node
// has no such file, and checks them when it writes one.
func (u *Unsealer) readShareFiles() error {
	if u.ownCount() == 0 || u.cfg.Suspended {
		return nil
	}
	if u.node.Folder == nil {
		return errors.New("a node without a folder has no use for share files or commands")
	}
	o := &u.own // not shared yet
	for _, path := range u.cfg.Files {
		own, err := readShareFile(u.node.Memory, path)
		if err != nil {
			return err
		}
		o.list = append(o.list, own)
	}
	file, missing := u.node.Folder.Keyring()
	if header, damaged := keyring.ReadFileHeader(file); missing == nil && damaged == nil {
		return u.checkOwnShares(&header.Recovery)
	}
	return nil
}

// checkOwnShares returns an error unless the node's own shares belong to this cluster. It drops shares from before or after a
// rekey, which do not open the keyring file, because a rekey must not keep a node from starting.
func (u *Unsealer) checkOwnShares(public *recovery.Public) (err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.needed > 0 {
		if u.own.set != public.Fingerprint() {
			u.own.stale = u.ownCount()
		}
		return nil
	}
	for i := 0; i < len(u.own.list); i++ {
		own := u.own.list[i]
		own.text.Use(func(buf []byte) { _, err = recovery.CheckShare(u.node.Memory, public, shareIn(buf)) })
		switch {
		case errors.Is(err, recovery.ErrOtherSet):
			u.node.Logger.Warn("a share file is ignored", "error", &ShareFileError{own.path, err})
			own.text.Destroy()
			u.own.list, u.own.stale, i = slices.Delete(u.own.list, i, i+1), u.own.stale+1, i-1
		case err != nil:
			return &ShareFileError{own.path, fmt.Errorf("%w; if the shares were replaced while this node was off, start it once without the file", err)}
		case (&ownShares{list: u.own.list[:i]}).hasNumber(own.number):
			return &ShareFileError{own.path, fmt.Errorf("another file holds share %d too", own.number)}
		}
	}
	u.own.needed, u.own.set = public.Threshold, public.Fingerprint()
	if len(u.own.list) > 0 {
		u.node.Logger.Info("the share files are valid", "shares", len(u.own.list), "needed", public.Threshold)
	}
	return nil
}

// WipeShares wipes recovery shares from memory once the node has its keys. It always wipes the shares
// that custodians submitted. It wipes those from the node's share files only if they were found valid.
func (u *Unsealer) WipeShares() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.collector != nil {
		u.collector.Close()
		u.collector = nil
	}
	if u.stopCommands != nil {
		u.stopCommands()
	}
	if u.own.needed > 0 {
		u.own.valid = u.own.valid || u.own.enough()
		u.own.wipe()
	}
}

// CanUnsealItself reports whether this run has seen enough valid shares of its own, and no rekey has replaced them
// since. A share command that has not run does not count.
func (u *Unsealer) CanUnsealItself() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.own.valid && u.ownCount()-u.own.stale >= u.own.needed
}

// OwnShares returns how many share files and commands the node has, and how many shares an unseal takes.
func (u *Unsealer) OwnShares() (have, needed int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.needed == 0 {
		return 0, 0
	}
	return u.ownCount() - u.own.stale, u.own.needed
}

// HasStaleShares reports whether a share file or command was left out of [Unsealer.OwnShares] because of a rekey.
func (u *Unsealer) HasStaleShares() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.own.stale > 0
}

func (u *Unsealer) ownCount() int { return len(u.cfg.Files) + len(u.cfg.Commands) }

// UsedOwnShares reports whether a share file or command has taken part in the unseal.
func (u *Unsealer) UsedOwnShares() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.own.used
}

// UnsealWithOwnShares opens the keyring file if the node's own shares are enough, and reports whether it did.
// Call it after the other nodes were asked for the keys, so that their refusal counts.
func (u *Unsealer) UnsealWithOwnShares(ctx context.Context) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.own.failed || !u.own.enough() {
		return false
	}
	u.own.failed = u.node.Folder.Removed()
	if u.own.failed {
		u.node.Logger.Warn("this node was removed from the cluster, so it does not unseal itself")
		return false
	}
	err := u.beginUnseal()
	var seed *securemem.Secret
	if err == nil {
		_, seed, err = u.own.addTo(u.collector)
	}
	if seed != nil {
		err = u.openWith(ctx, seed, u.ownSource())
	} else if err == nil {
		err = cloakroom.ErrShare
	}
	// The audit log reports its own failures, and may recover. The next round tries again.
	u.own.failed = err != nil && !errors.Is(err, cloakroom.ErrAuditUnavailable)
	if u.own.failed {
		u.node.Logger.Error("this node cannot unseal itself, and waits for the keys from another", "error", err)
	}
	return err == nil
}

// ownSource names the node's own shares in the log.
func (u *Unsealer) ownSource() string {
	if len(u.cfg.Commands) > 0 {
		return "share commands"
	}
	return "share files"
}

// NoteRemoval records the removal in the folder. That keeps this node from unsealing itself until it is a member again. Otherwise
// the nodes that a recovery left out would serve their old data whenever the survivor is off.
func (u *Unsealer) NoteRemoval() {
	if u.node.Folder == nil {
		return
	}
	if err := u.node.Folder.MarkRemoved(); err != nil {
		u.node.Logger.Error("cannot note the removal of this node: take any share files away", "error", err)
	}
}

// recordOwnShares writes an audit entry that names the node's own shares that are about to be used.
func (u *Unsealer) recordOwnShares(ctx context.Context) error {
	var numbers []string
	for _, own := range u.own.list {
		numbers = append(numbers, strconv.Itoa(own.number))
	}
	if len(numbers) == 0 {
		return nil
	}
	if err := u.node.Audit.Write(ctx, u.node.OwnEntry("unseal-files", "shares "+strings.Join(numbers, ", "), "ok")); err != nil {
		return errors.Join(cloakroom.ErrAuditUnavailable, err)
	}
	return nil
}
