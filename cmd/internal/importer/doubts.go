package importer

import (
	"cmp"
	"context"
	"errors"

	"cloakroom/cmd/internal/rows"
)

// ErrDoubts means that an import without a key has stored nobody, because a second run could not add only the rejected rows.
var ErrDoubts = errors.New("the file has doubtful rows, and nothing was imported")

// checkDoubts reads the file without sending a value, and returns ErrDoubts if the meaning of a row is in doubt.
func (imp *Importer) checkDoubts(ctx context.Context) error {
	var read int64
	err := imp.cfg.File.Preview(func(row *rows.Row) bool {
		read++
		if fault := imp.doubtOf(row); fault != nil {
			imp.reject(*fault)
		}
		return read%256 != 0 || ctx.Err() == nil
	})
	if imp.rejected.Load() == 0 {
		return cmp.Or(err, context.Cause(ctx))
	}
	imp.read.Store(read)
	return cmp.Or(err, context.Cause(ctx), ErrDoubts)
}

// doubtOf returns why a row may be no person, or why one of its values cannot be read, or nil.
func (imp *Importer) doubtOf(row *rows.Row) *rows.Fault {
	switch {
	case row.Doubt != "":
		return &rows.Fault{Line: row.Line, Reason: row.Doubt}
	case imp.cfg.SkipBadValues:
		return nil
	case len(row.Bad) > 0:
		return &row.Bad[0]
	}
	for _, cell := range row.Cells {
		field := &imp.cfg.Fields[cell.Field]
		if field.Convert == nil {
			continue
		}
		if _, reason := field.Convert(cell.Value); reason != "" {
			return &rows.Fault{Line: row.Line, Column: field.Column, Reason: reason}
		}
	}
	return nil
}
