package client

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

type (
	// BackupOrder says what a backup holds.
	BackupOrder = sysapi.BackupOrder
	// SavedBackup is the manifest and the signature at the end of a backup.
	SavedBackup = sysapi.SavedBackup
	// BackupStore describes a folder of backups.
	BackupStore = sysapi.BackupStore
	// BackupStores lists the folders of backups that a cluster knows.
	BackupStores = sysapi.BackupStores
	// BackupComparison says what a backup lacks.
	BackupComparison = sysapi.BackupComparison
	// AuditFileList lists the files of all audit logs.
	AuditFileList = sysapi.AuditFileList
	// AuditFile describes one of those files.
	AuditFile = sysapi.AuditFile
	// AuditPieceOrder asks for a piece of such a file.
	AuditPieceOrder = sysapi.AuditPieceOrder
	// EncryptedAuditPiece is a piece that only the cluster's keys open.
	EncryptedAuditPiece = sysapi.EncryptedAuditPiece
)

// backupSilence is how long a node may take to send the next bytes of a backup.
const backupSilence = 2 * time.Minute

// Backup streams an encrypted backup from the operator port. The caller must close the stream. If the node ends the
// stream early, reading returns [cloakroom.ErrUnavailable] with the reason, and the caller can start a new backup.
func (c *Client) Backup(ctx context.Context, order BackupOrder) (io.ReadCloser, error) {
	call, err := operatorCall(sysapi.BackupsTake, order)
	if err != nil {
		return nil, err
	}
	var failure error
	nodes, to := c.route(ctx, time.Now())
	for range nodes {
		stream, err := c.openBackup(ctx, to, call)
		if err == nil || isFinal(err) {
			return stream, err
		}
		c.moveOn(to)
		failure, to = moreTelling(failure, err), nodes.after(to)
	}
	return nil, failure
}

func (c *Client) openBackup(ctx context.Context, to *endpoint, call *call) (_ io.ReadCloser, err error) {
	s := &backupStream{client: c, to: to}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.silence = time.AfterFunc(backupSilence, func() { s.cancel(errSilent) })
	defer s.silence.Stop()
	s.resp, err = c.open(s.ctx, s.to, call, new(sync.WaitGroup))
	if err != nil {
		err = c.transportError(s.ctx, s.to.base, backupSilence, err)
		s.cancel(nil)
		return nil, fmt.Errorf("take backup: %w", err)
	}
	if s.resp.StatusCode != http.StatusOK {
		defer s.Close()
		body, _ := readReply(s.resp) // if the body cannot be read, the status code alone gives the error
		return nil, fmt.Errorf("take backup: %w", parseProblem(s.resp.StatusCode, s.resp.Header, body, time.Now()))
	}
	return s, nil
}

type backupStream struct {
	client  *Client
	to      *endpoint
	resp    *http.Response
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence *time.Timer // runs only during a Read
}

func (s *backupStream) Read(p []byte) (int, error) {
	s.silence.Reset(backupSilence)
	defer s.silence.Stop()
	n, err := s.resp.Body.Read(p)
	if err != nil && err != io.EOF {
		return n, s.client.transportError(s.ctx, s.to.base, backupSilence, err)
	}
	if reason := s.resp.Trailer.Get(sysapi.BackupErrorTrailer); err == io.EOF && reason != "" {
		_, detail, _ := strings.Cut(reason, ": ")
		return n, cloakroom.Because(cloakroom.ErrUnavailable, "the node has ended the backup: "+detail)
	}
	return n, err
}

// Busy reports whether the node was answering reads. It is known once Read has returned [io.EOF].
func (s *backupStream) Busy() bool { return s.resp.Trailer.Get(sysapi.BackupBusyTrailer) == "true" }

func (s *backupStream) Close() error {
	defer s.cancel(nil)
	return s.resp.Body.Close()
}

// NoteBackup tells the cluster that a backup was stored and read back. The status and the metrics show it.
func (c *Client) NoteBackup(ctx context.Context, saved SavedBackup) error {
	return invokeOnly(ctx, c, sysapi.BackupsNote, saved)
}

// ChangedSinceBackup reports whether the cluster may have a change that a backup lacks.
func (c *Client) ChangedSinceBackup(ctx context.Context, saved SavedBackup) (bool, error) {
	answer, err := c.CompareBackup(ctx, saved)
	return answer.Changed, err
}

// UndoneSinceBackup reports whether a backup may lack a revert or a cancelled erasure.
func (c *Client) UndoneSinceBackup(ctx context.Context, saved SavedBackup) (bool, error) {
	answer, err := c.CompareBackup(ctx, saved)
	return answer.Undone, err
}

// ReportBackupStore tells the cluster which backups a folder holds, so that [Client.FilesReceipt] can mention
// them.
func (c *Client) ReportBackupStore(ctx context.Context, store BackupStore) error {
	return invokeOnly(ctx, c, sysapi.BackupsReport, store)
}

// BackupStores returns the last report on each folder of backups.
func (c *Client) BackupStores(ctx context.Context) (BackupStores, error) {
	return invoke(ctx, c, sysapi.BackupsStores, none)
}

// CompareBackup says which kinds of changes a backup may lack.
func (c *Client) CompareBackup(ctx context.Context, saved SavedBackup) (BackupComparison, error) {
	return invoke(ctx, c, sysapi.BackupsCompare, saved)
}

// BackupAuditFiles lists the files of all audit logs.
func (c *Client) BackupAuditFiles(ctx context.Context) (AuditFileList, error) {
	return invoke(ctx, c, sysapi.BackupsListAudit, none)
}

// BackupAuditPiece returns up to 4 MiB of such a file, encrypted and signed.
func (c *Client) BackupAuditPiece(ctx context.Context, order AuditPieceOrder) (EncryptedAuditPiece, error) {
	return invoke(ctx, c, sysapi.BackupsTakeAudit, order)
}

// ReturnAuditPiece gives the node a saved piece of a lost node's log, with the name that it has in the folder. last says that no
// further piece of that log follows.
func (c *Client) ReturnAuditPiece(ctx context.Context, name string, data []byte, last bool) error {
	query := url.Values{"piece": {name}, "last": {strconv.FormatBool(last)}}
	return invokeOnly(ctx, c, sysapi.BackupsReturnAudit.With(query), sysapi.Upload{Reader: bytes.NewReader(data)})
}

// RewrapAuditPiece returns a saved piece under the current key, which must have that epoch. name is that of the
// piece in the folder.
func (c *Client) RewrapAuditPiece(
	ctx context.Context, name string, data []byte, epoch cloakroom.Epoch,
) ([]byte, error) {
	query := url.Values{"piece": {name}, "epoch": {strconv.Itoa(int(epoch))}}
	piece, err := invoke(ctx, c, sysapi.BackupsRewrapAudit.With(query), sysapi.Upload{Reader: bytes.NewReader(data)})
	return piece.Data, err
}
