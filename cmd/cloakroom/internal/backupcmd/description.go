package backupcmd

import (
	"encoding/hex"
	"fmt"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/ui/cli"
)

// description is the output of save and verify.
type description struct {
	File          string    `json:"file"`
	Bytes         int64     `json:"bytes"`
	Time          time.Time `json:"time"`
	Cluster       string    `json:"cluster"` // fingerprint of the cluster
	Hash          string    `json:"hash"`
	DirectoryOnly bool      `json:"directory_only"`
	Subjects      uint64    `json:"subjects"`
	Memory        int64     `json:"memory,omitempty"` // an estimate of the record memory that a restore needs
	Audit         bool      `json:"audit"`
	AuditGaps     []string  `json:"audit_gaps,omitempty"`
	Shares        string    `json:"shares"` // fingerprint of the key shares
	Threshold     int       `json:"threshold"`

	AuditPieceBytes int64 `json:"audit_piece_bytes,omitempty"` // of the logs beside the backup

	Newer    string   `json:"newer,omitempty"` // a backup of the directory that a restore would add
	Opened   *opened  `json:"opened,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Expiring int      `json:"expiring,omitempty"` // the backups that --expire-old-backups has marked
	backupstore.Pruned

	archive    *backup.Archive
	diskFailed bool // the node's disk has failed, so no backup may be deleted
	thinned    bool // older backups were checked against --max-age
}

func describe(a *backup.Archive) *description {
	shares := a.KeyringHeader.Recovery
	return &description{
		archive:       a,
		File:          a.Name,
		Bytes:         a.Size,
		Time:          time.UnixMilli(a.Created).UTC(),
		Cluster:       a.Fingerprint(),
		Hash:          hex.EncodeToString(a.Hash[:]),
		DirectoryOnly: a.Shards == 0,
		Subjects:      a.Subjects,
		Audit:         a.Audit,
		AuditGaps:     a.AuditGaps,
		Shares:        shares.Fingerprint(),
		Threshold:     shares.Threshold,
	}
}

// addContents adds what the folder holds beside the backup. thinned says whether it has a maximum age.
func (d *description) addContents(t *backupstore.Thinned, thinned bool) {
	if thinned {
		d.Pruned = t.Pruned
		d.thinned = true
	}
	if d.Undeleted == nil {
		d.Undeleted = t.Undeleted
	}
	if t.Diverged > 0 {
		d.Warnings = append(d.Warnings, "the folder has backups of another history of this cluster, "+
			"from a copy of a node, a rehearsal or before a recovery, so a restore cannot choose: "+
			"see `cloakroom health`")
	}
	if a := t.Predecessor; a != nil {
		d.Warnings = append(d.Warnings, fmt.Sprintf("this cluster began empty beside a backup of another cluster "+
			"with %d people, so its data disk may be lost or not mounted: see `cloakroom health`", a.Subjects))
	}
}

func (d *description) warn(warn func(string)) {
	flag := "--keep"
	spares := " neither counts nor deletes "
	if d.thinned {
		flag = "--max-age"
		spares = " spares "
	}
	for _, text := range d.Warnings {
		warn(text)
	}
	for _, node := range d.AuditGaps {
		warn("the backup lacks audit logs of " + node + ", which did not give them")
	}
	if d.Foreign > 0 {
		warn(flag + fmt.Sprintf(" leaves %d backups alone that are of another cluster or history, "+
			"or from before a loss, a recovery or a restore; "+
			"they may have the only copy of some people", d.Foreign))
	}
	if d.Undeleted != nil {
		warn("not every older file could be deleted: " + cli.ErrorText(d.Undeleted))
	}
	for _, text := range d.Spared {
		warn(flag + spares + text)
	}
	if d.Versioned {
		warn("the bucket keeps versions, so " + flag + " only hides a backup, and erased people stay in it " +
			"until a lifecycle rule deletes old versions (docs/operate/backups.md)")
	}
}

func (d *description) print(env *cli.Env, verdict string) error {
	d.warn(Warner(env))
	if env.JSON {
		return cli.PrintJSON(env.Out, d)
	}
	holds := fmt.Sprintf("%d people and the directory", d.Subjects)
	if d.DirectoryOnly {
		holds = "the directory, and no people"
	}
	if d.Audit {
		holds += "; the audit logs"
	}
	rows := [][]string{
		{"file", d.File},
		{"size", cli.FormatBytes(d.Bytes)},
		{"time", d.Time.Format(time.RFC3339)},
		{"holds", holds},
		{"cluster", d.Cluster},
		{"hash", d.Hash},
		{"opens with", fmt.Sprintf("%d of the shares %s", d.Threshold, d.Shares)},
	}
	if o := d.Opened; o != nil {
		text := fmt.Sprintf("%d values, %d links, %d erasures, %d principals, %s of audit logs",
			o.Values, o.Links, o.Erasures, o.Principals, cli.FormatBytes(o.AuditBytes))
		rows = append(rows, []string{"opened", text})
	}
	if d.AuditPieceBytes > 0 && d.Opened == nil {
		text := cli.FormatBytes(d.AuditPieceBytes) + " beside the backups; opening them takes the shares"
		rows = append(rows, []string{"audit logs", text})
	}
	if d.Memory > 0 {
		rows = append(rows, []string{"a restore needs", memoryText(d.Memory)})
	}
	if d.Expiring > 0 {
		rows = append(rows, []string{"expiring", fmt.Sprintf("%d backups of an earlier or another history; "+
			"--max-age or --keep deletes them in their turn", d.Expiring)})
	}
	if d.Newer != "" {
		rows = append(rows, []string{"newer directory", d.Newer + ", also whole"})
	}
	deleted := "deleted"
	if d.Versioned {
		deleted = "hidden"
	}
	for _, file := range d.Deleted {
		rows = append(rows, []string{deleted, file})
	}
	if err := cli.PrintTable(env.Out, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(env.Out, "\n%s\n", verdict)
	return err
}

// Warner returns a function that prints a warning.
func Warner(env *cli.Env) func(string) {
	return func(text string) { fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(text)) }
}
