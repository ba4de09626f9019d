package backups

import (
	"cmp"
	"context"
	"io"
	"strconv"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

// Register adds the operator's calls about backups. They need a bearer token, so they call saver only on an unsealed
// node. noteJob learns of each call that only a program makes which reads backups, and of that program's newest level.
func Register(mux *operator.Mux, saver func() *Saver, noteJob func(principal string, level uint32)) {
	operator.Handle(mux, sysapi.BackupsTake,
		func(_ context.Context, _ *operator.Call, order sysapi.BackupOrder) (sysapi.Archive, error) {
			write := func(ctx context.Context, w io.Writer) error { return saver().WriteBackup(ctx, w, order) }
			return write, saver().CheckBackup()
		})
	operator.Handle(mux, sysapi.BackupsNote,
		func(ctx context.Context, call *operator.Call, req sysapi.SavedBackup) (sysapi.None, error) {
			noteJob(call.Caller, call.Level)
			return sysapi.None{}, saver().NoteBackup(ctx, req)
		})
	operator.Handle(mux, sysapi.BackupsCompare,
		func(_ context.Context, call *operator.Call, req sysapi.SavedBackup) (sysapi.BackupComparison, error) {
			noteJob(call.Caller, call.Level)
			return saver().Compare(req)
		})
	operator.Handle(mux, sysapi.BackupsReport,
		func(ctx context.Context, call *operator.Call, req sysapi.BackupStore) (sysapi.None, error) {
			req.By = cmp.Or(req.By, call.Caller)
			return sysapi.None{}, saver().ReportStore(ctx, req)
		})
	operator.Handle(mux, sysapi.BackupsListAudit,
		func(ctx context.Context, _ *operator.Call, _ sysapi.None) (sysapi.AuditFileList, error) {
			return saver().ListAudit(ctx), nil
		})
	operator.Handle(mux, sysapi.BackupsTakeAudit,
		func(ctx context.Context, _ *operator.Call, order sysapi.AuditPieceOrder) (sysapi.EncryptedAuditPiece, error) {
			return saver().TakeAudit(ctx, order)
		})
	operator.Handle(mux, sysapi.BackupsReturnAudit,
		func(ctx context.Context, call *operator.Call, body sysapi.Upload) (sysapi.None, error) {
			query, err := call.Query("piece", "last")
			p, valid := backup.ParsePiece(query.Get("piece"))
			if err != nil || !valid {
				return sysapi.None{}, cloakroom.Because(cloakroom.ErrMalformed,
					"the query takes only piece, with the name of a piece, and last")
			}
			if err = saver().ReturnAudit(ctx, p, body, query.Get("last") == "true"); err == nil {
				call.Target = p.Node
			}
			return sysapi.None{}, err
		})
	operator.Handle(mux, sysapi.BackupsRewrapAudit,
		func(_ context.Context, call *operator.Call, body sysapi.Upload) (sysapi.EncryptedAuditPiece, error) {
			return rewrapAudit(saver(), call, body)
		})
	operator.Handle(mux, sysapi.BackupsStores,
		func(context.Context, *operator.Call, sysapi.None) (sysapi.BackupStores, error) {
			return saver().Stores(), nil
		})
}

func rewrapAudit(saver *Saver, call *operator.Call, body io.Reader) (piece sysapi.EncryptedAuditPiece, _ error) {
	query, err := call.Query("piece", "epoch")
	p, valid := backup.ParsePiece(query.Get("piece"))
	epoch, badEpoch := strconv.ParseUint(query.Get("epoch"), 10, 16)
	if err != nil || !valid || badEpoch != nil {
		return piece, cloakroom.Because(cloakroom.ErrMalformed,
			"the query needs piece, with the name of a piece, and epoch")
	}
	piece.Data, err = saver.RewrapAudit(p, body, cloakroom.Epoch(epoch))
	return piece, err
}
