package backupstore

import (
	"errors"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cmd/internal/backupload"
	"cloakroom/node"
)

func TestOnlyANewerBackupWithTheClustersSignatureStopsAStart(t *testing.T) {
	const epoch, now = 10, 100
	for name, c := range map[string]struct {
		backups []state
		lineage directory.Lineage
		forged  bool // the cluster has another key
		expired bool
		report  directory.BackupStore // of a job, on this folder
		refuses bool
	}{
		"older and equal":                    {backups: []state{{time: 5}, {time: epoch}}},
		"newer":                              {backups: []state{{time: 5}, {time: 11}}, refuses: true},
		"newer directory":                    {backups: []state{{time: 5}, {time: 11, bare: true}}, refuses: true},
		"forged":                             {backups: []state{{time: 11}}, forged: true},
		"cut short":                          {backups: []state{{time: 5}, {time: 11, cut: true}}},
		"behind a cut one":                   {backups: []state{{time: 11}, {time: 12, cut: true}}, refuses: true},
		"expired":                            {backups: []state{{time: 11}}, expired: true},
		"after another start":                {backups: []state{{time: 5, start: "other"}}, refuses: true},
		"behind an own one":                  {backups: []state{{time: 5, start: "other"}, {time: 6}}, refuses: true},
		"reported by the job":                {backups: []state{{time: 5, start: "other"}, {time: 6}}, report: directory.BackupStore{Saved: 6, Diverged: 1}, refuses: true},
		"after the job's report":             {backups: []state{{time: 5, start: "other"}, {time: 6}}, report: directory.BackupStore{Saved: 1}, refuses: true},
		"not read after a report without it": {backups: []state{{time: 5, start: "other"}, {time: 6}}, report: directory.BackupStore{Saved: 6}},
		"behind one in the future":           {backups: []state{{time: 11}, {time: now + 1, epoch: 5}}, report: directory.BackupStore{Saved: now + 1}, refuses: true},
		"of a later restore":                 {backups: []state{{time: 5, lineage: 1}}, refuses: true},
		"from before own restore":            {backups: []state{{time: 11}}, lineage: directory.Lineage{Serial: 1, ID: directory.ID{9}}},
		"passed over by that":                {backups: []state{{time: 11, lineage: 2}}, lineage: directory.Lineage{Serial: 1, ID: directory.ID{9}, At: 12}},
		"of a restore of a restore":          {backups: []state{{time: 13, lineage: 2}}, lineage: directory.Lineage{Serial: 1, ID: directory.ID{9}, At: 12}, refuses: true},
	} {
		t.Run(name, func(t *testing.T) {
			at, err := ParseFolder(t.TempDir())
			must(t, err)
			folder := newBackupFolder(t, at, append([]state{{time: 1}}, c.backups...))
			first, err := folder.files[0].skim(t.Context())
			must(t, err)
			own := node.StoredDirectory{Fingerprint: first.Fingerprint(), View: &directory.View{ClusterID: first.Cluster, Epoch: epoch, Lineage: c.lineage}}
			c.report.ID = "A"
			c.report.Name = at.String()
			c.report.MaxAgeSec = 3600
			must(t, at.note(t.Context(), idPrefix+"A", ""))
			own.View.BackupStores = []directory.BackupStore{c.report}
			if c.expired {
				_, err = at.ExpireOld(t.Context(), own.Fingerprint, nil)
				must(t, err)
			}
			if c.forged {
				own.Fingerprint = "sha256:another"
			}
			err = backupload.CheckAge(t.Context(), loadFolder{at}, own, time.UnixMilli(now))
			if refuses := errors.As(err, new(*backupload.NewerError)); refuses != c.refuses || err != nil && !refuses {
				t.Errorf("got %v, want a refusal: %v", err, c.refuses)
			}
		})
	}
}
