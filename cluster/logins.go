package cluster

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// SetLogins commits a change of the links of logins. It can be repeated.
func (c *Cluster) SetLogins(ctx context.Context, change directory.SetLogins) error {
	return c.dirClient.SetLogins(ctx, change)
}

// Login returns the link with that key in the local directory replica.
func (c *Cluster) Login(key cloakroom.RecordToken) (directory.Login, bool) {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.Login(key)
	}
	return directory.Login{}, false
}

// LoginsOf returns a person's links in the local directory replica.
func (c *Cluster) LoginsOf(person cloakroom.RecordToken) []directory.Login {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.LoginsOf(person)
	}
	return nil
}

// WasCleared reports whether the ledger of the local directory replica has a row for one field of a subject.
func (c *Cluster) WasCleared(shard cloakroom.ShardID, subject cloakroom.RecordToken, field cloakroom.FieldNumber) bool {
	m := c.groups.Dir.Member()
	return m != nil && m.DirState.WasCleared(shard, subject, field)
}
