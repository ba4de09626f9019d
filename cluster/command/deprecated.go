package command

import "cloakroom"

// Deprecated: Use [LinkTombstones].
const KeepKin = LinkTombstones

// Deprecated: Use [Secondary].
const Alias = Secondary

// Deprecated: Use [IsSecondary].
const Aliased = IsSecondary

// Deprecated: Use [Links.AppendSecondary].
func (l Links) AppendAlias(token cloakroom.RecordToken) Links { return l.AppendSecondary(token) }

// Deprecated: Use [Links.Secondaries].
func (l Links) Aliases() []cloakroom.RecordToken { return l.Secondaries() }
