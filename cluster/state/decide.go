package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// decision is the outcome of a command for its subject. Unless the command is refused, after is the
// new subject record, or keepRecord is false and the record is removed.
type decision struct {
	code       command.Code
	refused    bool
	keepRecord bool
	after      command.SubjectRecord
}

// refuse returns a decision that changes nothing and answers with code.
func refuse(code command.Code) decision { return decision{code: code, refused: true} }

// accept returns a decision that applies the command and stores after as the subject record.
func accept(code command.Code, after command.SubjectRecord) decision {
	return decision{code: code, keepRecord: true, after: after}
}

// priorState is the state that a command finds: the subject record if it exists, and whether a record is already stored under the
// record token of a handle or secondary pseudonym that the command would add.
type priorState struct {
	subject command.SubjectRecord
	exists  bool
	taken   bool

	// repeated is set if a write with the command's idempotency key was applied and later
	// superseded. first is the version that this earlier write produced.
	repeated bool
	first    cloakroom.Version
}

// visible reports whether the subject exists and has not expired.
func (b *priorState) visible(now uint32) bool { return b.exists && !expired(&b.subject, now) }

// decide returns the effect of a command on a subject. It is a pure function of its arguments;
// now is the shard time in unix seconds.
func decide(c *command.Command, b *priorState, now uint32) decision {
	if b.exists && b.subject.Secondary { // this record only points to its subject
		return refuse(command.IsSecondary)
	}
	switch c.Kind {
	case command.Hold, command.Announce:
		return decideHold(c, b)
	case command.Touch, command.Reseal:
		return decideRetention(c, b, now)
	case command.Release:
		return decideRelease(c, b)
	case command.Erase:
		return decideErase(c, b, now)
	case command.Expire:
		return decideExpire(c, b, now)
	}
	// Detect retries before checking conditions such as the expected version, which the first attempt has made false.
	switch {
	case b.exists && b.subject.Erased:
		return refuse(command.Erased)
	case b.exists && sameKey(c, &b.subject):
		if c.Version == b.subject.Version {
			return refuse(command.Replayed)
		}
		return refuse(command.TagConflict)
	case b.exists && b.repeated && c.Version == b.first:
		return refuse(command.Replayed)
	case b.exists && b.repeated:
		return refuse(command.TagConflict)
	}
	switch c.Kind {
	case command.Merge:
		return decideMerge(c, b, now)
	case command.Bind:
		return decideBind(c, b, now)
	}
	return decidePut(c, b, now)
}

// decidePut decides a put.
//
// A subject that has expired but is not wiped yet counts as absent. A create-only put is still refused,
// because it lists only some fields and would leave old ones behind.
//
// A put never moves a visible subject to another domain, or a caller with access to one domain could
// take subjects from another. A subject with links cannot move even after it has expired, because
// the encrypted record of a handle names the domain. The links are always kept, or their records
// would be orphaned.
func decidePut(c *command.Command, b *priorState, now uint32) decision {
	if c.Flags&command.ReplaceOnly != 0 && !b.exists {
		return refuse(command.NotFound)
	}
	visible := b.visible(now)
	if c.Flags&command.HasExpected != 0 && !(visible && c.Expected == b.subject.Version) {
		return refuse(command.VersionMismatch)
	}
	if c.Flags&command.CreateOnly != 0 && b.exists {
		return refuse(command.Exists)
	}
	if (visible || b.subject.Links.Len() > 0) && c.Domain != b.subject.Domain {
		return refuse(command.Exists)
	}
	after := command.SubjectRecord{
		Version: c.Version, Domain: c.Domain, KeyTag: c.KeyTag, Expiry: c.Expiry, Links: b.subject.Links,
	}
	if !visible {
		return accept(command.Created, after)
	}
	if c.Flags&command.LaterExpiry != 0 {
		after.Expiry = later(c.Expiry, b.subject.Expiry)
	}
	return accept(command.Replaced, after)
}

// later returns the later of two expiries; 0 means never.
func later(a, b uint32) uint32 {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}

// decideBind decides a bind: a put that also needs the tokens of its links to be free. The checks of
// the put come first. The record in the decision does not list the new links yet.
func decideBind(c *command.Command, b *priorState, now uint32) decision {
	d := decidePut(c, b, now)
	switch {
	case d.refused:
		return d
	case b.taken:
		return refuse(command.Bound)
	case b.subject.Links.Len()+len(c.Links) > command.MaxLinks:
		return refuse(command.TooManyLinks)
	}
	return d
}

// decideMerge decides a merge. The subject keeps its domain and links, and also its expiry unless
// the command has one.
func decideMerge(c *command.Command, b *priorState, now uint32) decision {
	if !b.visible(now) {
		return refuse(command.NotFound)
	}
	if c.Flags&command.HasExpected != 0 && c.Expected != b.subject.Version {
		return refuse(command.VersionMismatch)
	}
	after := command.SubjectRecord{
		Version: c.Version, Domain: b.subject.Domain, KeyTag: c.KeyTag, Expiry: b.subject.Expiry, Links: b.subject.Links,
	}
	if c.Expiry != 0 {
		after.Expiry = c.Expiry
	}
	return accept(command.Merged, after)
}

// decideErase decides an erase. If the subject is not erased, this cannot be the retry of an erase that was applied. So if its
// last write had the same idempotency key, the caller has reused that key for another request.
func decideErase(c *command.Command, b *priorState, now uint32) decision {
	switch {
	case !b.exists:
		return refuse(command.NotFound)
	case b.subject.Erased:
		return refuse(command.AlreadyErased)
	case sameKey(c, &b.subject):
		return refuse(command.TagConflict)
	case c.Flags&command.HasExpected != 0 && c.Expected != b.subject.Version:
		return refuse(command.VersionMismatch)
	}
	return accept(command.Erased, command.SubjectRecord{
		Version: c.Version, Domain: b.subject.Domain, KeyTag: c.KeyTag, Expiry: now, Erased: true,
	})
}

// decideExpire decides an expire. A write since the sweeper's read always wins. A whole subject is
// wiped only if it still has the expiry that the sweeper saw, and that expiry has passed. Single
// fields are wiped only if the subject still has the version that the sweeper saw, because their
// expiries are encrypted and the machine cannot check them.
func decideExpire(c *command.Command, b *priorState, now uint32) decision {
	switch fields := c.Flags&command.HasExpected != 0; {
	case !b.exists || b.subject.Erased:
		return refuse(command.NotFound)
	case fields && c.Expected != b.subject.Version:
		return refuse(command.VersionMismatch)
	case fields:
		return accept(command.Done, afterWiping(c, b.subject))
	case c.Expiry != b.subject.Expiry || !expired(&b.subject, now):
		return refuse(command.VersionMismatch)
	}
	return decision{code: command.Done}
}

// sameKey reports whether the subject's last request carried the command's
// idempotency key.
func sameKey(c *command.Command, s *command.SubjectRecord) bool {
	return c.KeyTag != (command.KeyTag{}) && c.KeyTag == s.KeyTag
}

// expired reports whether a living subject's expiry has passed.
func expired(s *command.SubjectRecord, now uint32) bool {
	return s.Expiry != 0 && s.Expiry <= now
}
