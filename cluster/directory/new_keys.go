package directory

import (
	"fmt"
	"slices"
)

// NewKeys describes the keys, shares and first principals that replace stolen ones.
type NewKeys struct {
	Keyring    SetKeyring
	Recovery   *Recovery
	Principals []Principal
	At         int64 // Unix seconds
}

// ReplaceKeys installs new keys, and withdraws every right that was given under the old ones. A new principal
// takes the place of a former one with its name. Like [Machine.RecoverAlone] it is not a command.
func (m *Machine) ReplaceKeys(keys *NewKeys) error {
	next := *m.Load()
	next.Epoch++
	next.KeyringVersion, next.KeyringHash, next.Recovery, next.Keys = keys.Keyring.Version, keys.Keyring.Hash, keys.Recovery, Keys{Rekeyed: keys.At}
	next.Backup, next.DirectoryBackup = nil, nil // backups made under the old keys are not accepted any more
	next.JoinTokens, next.Requests, next.Approvals = nil, nil, nil
	next.Platforms = nil
	next.RemovedPlatforms = nil
	former := next.Principals
	next.Principals = nil
	for _, p := range former {
		if !slices.ContainsFunc(keys.Principals, func(first Principal) bool { return first.Name == p.Name }) {
			revoked := *p
			revoked.Revoked = true
			next.Principals = append(next.Principals, &revoked)
		}
	}
	next.indexPrincipals()
	for i := range keys.Principals {
		result := putPrincipal(&next, &keys.Principals[i])
		if err := result.Err(); err != nil {
			return fmt.Errorf("replace keys: %w", err)
		}
	}
	m.publish(&next)
	return nil
}
