package directory

import (
	"bytes"
	"fmt"
	"slices"

	"cloakroom"
)

// MaxLogins bounds each list of one [SetLogins].
const MaxLogins = 1024

// Login links a source, or a secondary pseudonym, to a person. A cluster that keeps people only in memory records these
// links, so that a login gets its pseudonym again after the person was lost. A person has one link for each issuer,
// and one for each further domain.
type Login struct {
	Key    ID               `json:"key"`                     // the source's handle, or the secondary pseudonym's record token
	Person ID               `json:"person"`                  // the record token of the first pseudonym
	Issuer uint64           `json:"issuer,omitempty,string"` // the keyed tag of a source's issuer; 0 for a secondary pseudonym
	Domain cloakroom.Domain `json:"domain,omitempty"`        // of the secondary pseudonym, or else of the first one
	// Shard is the person's shard, in which the ledger is searched. It is not stored.
	Shard cloakroom.ShardID `json:"shard,omitempty"`
}

// SetLogins changes the links of logins. It publishes no view and does not raise the epoch.
type SetLogins struct {
	Forget []ID `json:"forget,omitempty"` // people who lose all their links
	// Put replaces the link with the same key, and the person's link with the same issuer and domain. A link to a person in
	// the ledger is skipped, because its login has raced with their erasure.
	Put []Login `json:"put,omitempty"`
}

// IsSetLogins reports whether an encoded command is a [SetLogins].
func IsSetLogins(data []byte) bool {
	return len(data) > 0 && bytes.HasPrefix(data[1:], []byte(`{"set_logins":`))
}

// KeepsLogins reports whether the links of logins must be recorded: the directory is on a disk, and the people are not.
func (v *View) KeepsLogins() bool {
	isDurable := func(r ReplicaInfo) bool { return r.Durable }
	inMemory := v.Features().LoginLinks() && v.Settings.RecoveryMode != Continuous
	return inMemory && slices.ContainsFunc(v.Directory.Replicas, isDurable)
}

func (m *Machine) setLogins(v *View, cmd *SetLogins) Result {
	isIncomplete := func(l Login) bool {
		return l.Key == ID{} || l.Person == ID{} || int(l.Domain) >= len(v.Domains)
	}
	if len(cmd.Put) > MaxLogins || len(cmd.Forget) > MaxLogins || slices.ContainsFunc(cmd.Put, isIncomplete) {
		return invalid(fmt.Sprintf("logins: want at most %d, each with a key, a person and a known domain", MaxLogins))
	}
	for _, person := range cmd.Forget {
		m.logins.forget(person)
	}
	for _, l := range cmd.Put {
		if _, erased := m.Erased(l.Shard, cloakroom.RecordToken(l.Person)); !erased {
			m.logins.put(l)
		}
	}
	return Result{}
}

// Login returns the link with that key. It is safe for concurrent use.
func (m *Machine) Login(key cloakroom.RecordToken) (Login, bool) { return m.logins.get(ID(key)) }

// LoginsOf returns the links of a person. It is safe for concurrent use.
func (m *Machine) LoginsOf(person cloakroom.RecordToken) []Login { return m.logins.of(ID(person)) }
