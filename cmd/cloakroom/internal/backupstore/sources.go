package backupstore

import (
	"context"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/node"
)

// auditFolder matches the name of the folder with the audit logs that are saved beside the backups.
var auditFolder = regexp.MustCompile(`^audit-[0-9a-f]{8}$`)

// Sources returns the backups that the arguments of a restore name, and the pieces of audit logs beside them.
// The argument "-" is read from stdin. Unless before is zero, a folder also contributes its newest backup from before
// that time. cluster is as in [Location].
func Sources(
	ctx context.Context, args []string, cluster string, before time.Time, stdin io.Reader, warn func(string),
) (sources []node.BackupSource, pieces []backup.StoredPiece, _ error) {
	for _, arg := range args {
		if arg == "-" {
			open := func() (io.ReadCloser, error) { return io.NopCloser(stdin), nil }
			sources = append(sources, node.BackupSource{Name: "standard input", Open: open})
			continue
		}
		if len(args) > 1 && auditFolder.MatchString(filepath.Base(arg)) { // from FOLDER/*; addAudit finds its pieces
			continue
		}
		l, err := Parse(arg)
		if err != nil {
			return nil, nil, err
		}
		l.Cluster = cluster
		found, err := l.Newest(ctx, warn)
		if err != nil {
			return nil, nil, err
		}
		found, more := l.addAudit(ctx, found, warn)
		pieces = append(pieces, more...)
		if !before.IsZero() && l.IsFolder() {
			early, _, err := l.Before(ctx, before, func(string) {}) // Newest has warned
			if err != nil {
				return nil, nil, err
			}
			if !slices.Contains(found, early) {
				found = append(found, early)
			}
		}
		for _, l := range found {
			sources = append(sources, l.Source(ctx))
		}
	}
	samePiece := func(a, b backup.StoredPiece) bool { return a.Piece == b.Piece }
	return sources, slices.CompactFunc(backup.SortPieces(pieces), samePiece), nil
}

// Source returns the backup at l as the source of a restore.
func (l Location) Source(ctx context.Context) node.BackupSource {
	return node.BackupSource{Name: l.String(), Open: func() (io.ReadCloser, error) { return l.Open(ctx) }}
}

// addAudit returns the pieces beside the backups that [Location.Newest] has found.
// It adds the folder's newest backup with audit logs, and those with the retired keys that pieces need.
// It only warns of a fault, so that the people can still be restored.
func (l Location) addAudit(
	ctx context.Context, found []Location, warn func(string),
) (_ []Location, pieces []backup.StoredPiece) {
	list, _ := l.all(ctx) // the restore reports a backup that cannot be read
	list = slices.DeleteFunc(list, func(e entry) bool { return e.fault != nil || e.archive == nil })
	var chosen []*backup.Archive
	for _, e := range list {
		if slices.Contains(found, e.Location) {
			chosen = append(chosen, e.archive)
		}
	}
	if len(chosen) == 0 {
		return found, nil
	}
	set := backup.Choose(chosen)
	if logs, err := l.AuditLogs(ctx, chosen[0].Header); err != nil {
		warn("any audit logs beside the backups cannot be used: " + err.Error())
	} else {
		pieces = logs.Pieces(ctx)
	}
	keyless := slices.Clone(pieces) // the pieces whose key no backup has so far
	hasLogs := false
	for _, e := range list {
		a := e.archive
		opens := func(p backup.StoredPiece) bool { return a.HasKey(p.Epoch) }
		wantsLogs := a.Audit && !hasLogs && a.Cluster == chosen[0].Cluster
		hasLogs = hasLogs || wantsLogs
		if !slices.Contains(chosen, a) {
			hasNeededKey := a.SameShares(set.Files[0]) && slices.ContainsFunc(keyless, opens)
			if !wantsLogs && !hasNeededKey {
				continue
			}
			with, err := backup.NewSet(append(chosen, a))
			_, damage := e.check(ctx)
			sameChoice := err == nil && with.People == set.People && with.Files[0] == set.Files[0]
			if !sameChoice || !a.SameLineage(set.Files[0]) || damage != nil {
				if wantsLogs {
					warn("the audit logs in " + a.Name + " are not used, because it is damaged, " +
						"or from before a restore, a loss or a change of shares; " +
						"`cloakroom backup verify FILE --audit-out FOLDER` takes them out")
				}
				continue
			}
			chosen = append(chosen, a)
			found = append(found, e.Location)
		}
		keyless = slices.DeleteFunc(keyless, opens)
	}
	return found, pieces
}
