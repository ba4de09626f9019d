package backups

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
)

// RestoredName returns the name of the principal that a restore adds for a role of `cloakroom up`.
func RestoredName(view *directory.View, role string) string {
	return role + "-restored-" + strconv.Itoa(int(view.Lineage.Serial))
}

// OfRole returns the principals of a role that are not revoked: those that restores have added, the newest first, and
// then the original one.
func OfRole(view *directory.View, role string) (list []*directory.Principal) {
	serial := func(p *directory.Principal) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(p.Name, role+"-restored-"))
		return n
	}
	for _, p := range view.Principals {
		if !p.Revoked && (p.Name == role || serial(p) > 0) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b *directory.Principal) int { return cmp.Compare(serial(b), serial(a)) })
	return list
}

var saverName = regexp.MustCompile(`^backup-[a-z2-7]{6}$`)

// Savers returns the principals that `cloakroom up` may have created for its backups. A person may have chosen such a
// name too.
func Savers(view *directory.View) []*directory.Principal {
	return slices.DeleteFunc(slices.Clone(view.Principals), func(p *directory.Principal) bool {
		onlyBacksUp := slices.Equal(p.Grant.Actions, []actions.Action{actions.Backup})
		return p.Revoked || !saverName.MatchString(p.Name) || !onlyBacksUp
	})
}

// OldTokens names the principals that still have a token from a folder which `cloakroom up --restore` has replaced.
func OldTokens(view *directory.View, stores []sysapi.BackupStore) (names []string) {
	if view.Restore == nil {
		return nil
	}
	for _, role := range []string{"app", "operator", "auditor", "access"} {
		all := OfRole(view, role)
		for _, p := range all[min(1, len(all)):] {
			names = append(names, p.Name)
		}
	}
	savers := Savers(view)
	unused := slices.DeleteFunc(slices.Clone(savers), func(p *directory.Principal) bool {
		return slices.ContainsFunc(stores, func(s sysapi.BackupStore) bool { return s.By == p.Name })
	})
	if len(unused) < len(savers) { // until one of them saves, the new one is not known
		for _, p := range unused {
			names = append(names, p.Name)
		}
	}
	return names
}
