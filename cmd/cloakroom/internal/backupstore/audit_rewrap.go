package backupstore

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"cloakroom"
	"cloakroom/internal/backup"
)

// Rewrap has the cluster encrypt the pieces again whose key is about to be retired. No node can give the entries of a
// trimmed file again, so they would otherwise end with the last backup that has the old key. It continues after a piece
// that cannot be read, and returns the first failure.
func (s *AuditLogs) Rewrap(ctx context.Context, r AuditRound) (firstFailure error) {
	for _, p := range s.Pieces(ctx) {
		if p.Epoch < r.Lowest || p.Epoch >= r.Epoch || s.damaged[p.Piece] {
			continue
		}
		err := s.rewrapPiece(ctx, &r, p)
		concernsOnePiece := errors.Is(err, cloakroom.ErrMalformed) || errors.As(err, new(*fs.PathError))
		if err != nil && !concernsOnePiece {
			return err
		}
		if firstFailure == nil {
			firstFailure = err
		}
	}
	return firstFailure
}

// rewrapPiece stores a piece under the current key, unless an earlier attempt has, and then deletes the old one.
func (s *AuditLogs) rewrapPiece(ctx context.Context, r *AuditRound, old backup.StoredPiece) error {
	key := keyOf(old.Node, old.File)
	p := old.Piece
	p.Epoch = r.Epoch
	if !slices.Contains(s.files[key], p) || s.damaged[p] {
		stored, err := old.Read()
		if err != nil {
			return err
		}
		data, err := r.Rewrap(ctx, old.Name(), stored, r.Epoch)
		if err != nil {
			return err
		}
		if err := s.addPiece(ctx, key, p, data, 0); err != nil { // no reserve, because it replaces as many bytes
			return err
		}
	}
	return s.removeIf(ctx, key, func(q backup.Piece) bool { return q == old.Piece })
}
