package node

import (
	"fmt"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/node/internal/backups"
)

// restoreCommands returns the commands that complete a restored directory.
func (n *Node) restoreCommands(view *directory.View) (list []directory.Command) {
	ring := n.keys.Keyring()
	for version := view.KeyringVersion + 1; version <= ring.Version(); version++ { // a rotation or an older backup has added versions
		list = append(list, directory.Command{SetKeyring: &directory.SetKeyring{Version: version, Hash: ring.Hash()}})
	}
	var revoked []*directory.Principal
	for _, r := range standaloneRoles() {
		credential, ok := n.restoredCredential(view, r.name)
		if !ok {
			continue
		}
		former := backups.OfRole(view, r.name)
		if n.restoring.RevokeOldTokens {
			kept := slices.IndexFunc(former, (*directory.Principal).Live)
			if kept >= 0 { // amendRestore gives it the new token
				revoked = slices.Concat(revoked, former[:kept], former[kept+1:])
				continue
			}
			revoked = append(revoked, former...)
		}
		if r.name == "app" {
			model := append(former, view.PrincipalNamed(r.name))[0]
			if model == nil {
				continue // the backup has no principal "app" whose grant could be reused
			}
			r.grant = model.Grant
		}
		list = append(list, directory.Command{PutPrincipal: &directory.Principal{Name: backups.RestoredName(view, r.name), Credential: credential, Grant: r.grant}})
	}
	if savers := backups.Savers(view); n.restoring.RevokeOldTokens && len(savers) == 1 { // of several, `health` names the unused ones later
		revoked = append(revoked, savers[0])
	}
	for _, p := range revoked {
		list = append(list, directory.Command{RevokePrincipal: &directory.RevokePrincipal{Name: p.Name}})
	}
	return list
}

// restoredCredential returns the credential of the new token of a role, if the restore has made one.
func (n *Node) restoredCredential(view *directory.View, role string) (directory.Digest, bool) {
	hash, ok := n.restoring.TokenHashes[role]
	return n.unsealed.Load().subjects.CredentialOf(hash), ok && view.Settings.SinglePerson
}

// amendRestore applies the operator's choices, after the commands. No crash can leave them half done, because the restore is atomic.
func (n *Node) amendRestore(m *directory.Machine) {
	for _, r := range standaloneRoles() {
		credential, ok := n.restoredCredential(m.Load(), r.name)
		if left := backups.OfRole(m.Load(), r.name); ok && n.restoring.RevokeOldTokens && len(left) > 0 {
			m.ReplaceToken(left[0].Name, credential)
		}
	}
	if n.restoring.OldDisksWiped {
		m.NoteFormerWiped()
	}
}

// recordRestore writes the restore and the operator's choices to the audit log, once no start can undo them.
func (n *Node) recordRestore() error {
	err := n.local.RecordOwn("restore", fmt.Sprintf("backup %x", n.restoring.Files[0].Hash[:]), "ok")
	if n.restoring.HasLogs && err == nil {
		err = n.unsealed.Load().trail.EndRestoredLogs()
	}
	if n.restoring.RevokeOldTokens && err == nil {
		err = n.local.RecordOwn("revoke-old-tokens", "the folder of the backup", "ok")
	}
	if n.restoring.OldDisksWiped && err == nil {
		err = n.local.RecordOwn("note-wiped", "the nodes of the backup", "ok")
	}
	return err
}

// AppToken reports whether the role app of `cloakroom up` has a principal that may call. unused says that the restore of this
// run has found no such role, so that its new token belongs to nobody. The node must be ready.
func (n *Node) AppToken() (works, unused bool) {
	all := backups.OfRole(n.cluster.Directory(), "app")
	if len(all) == 0 {
		return false, n.restoring != nil && len(n.restoring.TokenHashes) > 0
	}
	expires := all[0].Grant.Expires
	return all[0].Live() && (expires == 0 || expires > n.cluster.Now().Unix()), false
}
