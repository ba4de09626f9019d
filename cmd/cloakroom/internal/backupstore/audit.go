package backupstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// smallPiece is the size below which the next piece of a file includes and replaces the last one. Otherwise a quiet node would
// leave a hundred thousand files a year.
const smallPiece = 64 << 10

// AuditLogs is the subfolder with the pieces of one cluster's audit logs. The names of its files are all its state.
type AuditLogs struct {
	Location
	parent Location
	of     backup.Header
	others []string                   // the names of the files that are no pieces
	files  map[fileKey][]backup.Piece // in the order of [backup.Piece.Compare]

	damaged   map[backup.Piece]bool
	returning map[fileKey]bool // a node has only a part of the file so far
	full      bool             // a piece did not fit

	// Locked says that a bucket has refused to delete a piece. A later round tries again.
	Locked bool
}

// fileKey identifies a file of a log, whether or not it is compressed.
type fileKey struct{ node, file string }

func keyOf(node, file string) fileKey { return fileKey{node, strings.TrimSuffix(file, "z")} }

// AuditLogs lists the pieces that lie in the folder of l, for the cluster that took a backup.
func (l Location) AuditLogs(ctx context.Context, of backup.Header) (*AuditLogs, error) {
	sub := fmt.Sprintf("audit-%x/", of.Cluster[:4])
	s := &AuditLogs{Location: Location{store: folder(l.folder + sub), folder: l.folder + sub}, parent: l, of: of, files: map[fileKey][]backup.Piece{}}
	s.damaged, s.returning = map[backup.Piece]bool{}, map[fileKey]bool{}
	if b, ok := l.store.(*bucket); ok {
		s.store = &bucket{client: b.client, name: b.name, prefix: b.prefix + sub}
	}
	sizes, err := s.store.sizes(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for name, size := range sizes {
		if p, ok := backup.ParsePiece(name); ok {
			s.damaged[p] = size != p.StoredSize()
			s.files[keyOf(p.Node, p.File)] = append(s.files[keyOf(p.Node, p.File)], p)
		} else {
			s.others = append(s.others, name)
		}
	}
	for _, pieces := range s.files {
		slices.SortFunc(pieces, backup.Piece.Compare)
	}
	return s, nil
}

// Pieces returns all pieces, those of the newest file first.
func (s *AuditLogs) Pieces(ctx context.Context) []backup.StoredPiece {
	return s.piecesIn(&pieceFolder{ctx, s})
}

// pieceFolder implements [backup.PieceFolder].
type pieceFolder struct {
	ctx  context.Context
	logs *AuditLogs
}

func (f *pieceFolder) List() ([]backup.StoredPiece, error) {
	now, err := f.logs.parent.AuditLogs(f.ctx, f.logs.of)
	if err != nil {
		return nil, err
	}
	return now.piecesIn(f), nil
}

func (s *AuditLogs) piecesIn(f *pieceFolder) (list []backup.StoredPiece) {
	for _, p := range slices.Concat(slices.Collect(maps.Values(s.files))...) {
		list = append(list, backup.StoredPiece{Piece: p, Folder: f, Read: func() ([]byte, error) { return s.read(f.ctx, p.Name()) }})
	}
	return backup.SortPieces(list)
}

func (s *AuditLogs) read(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	file, err := s.store.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, backup.MaxPieceBytes))
}

// AuditRound configures [AuditLogs.Save].
type AuditRound struct {
	sysapi.AuditFileList
	Take    func(context.Context, sysapi.AuditPieceOrder) (sysapi.EncryptedAuditPiece, error)
	Return  func(ctx context.Context, name string, data []byte, last bool) error
	Intact  func(backup.Piece, []byte) bool
	MaxAge  time.Duration // of the backups
	All     bool          // also save a log whose only new entries are those of the backups
	Reserve int64         // bytes that must stay free on a disk
	Until   time.Time     // if set, no further piece is begun after this time
}

func (r *AuditRound) isOver() bool { return !r.Until.IsZero() && time.Now().After(r.Until) }

// reachedAll reports whether every node has listed the files that it can read.
func (r *AuditRound) reachedAll() bool { return len(r.Gaps) == r.Unreadable }

// oldestOwn returns the oldest file of the log that a node writes, or the zero value.
func (r *AuditRound) oldestOwn(node string) sysapi.AuditFile {
	if at := slices.IndexFunc(r.Files, func(f sysapi.AuditFile) bool { return f.Node == node && f.Removed == "" }); at >= 0 {
		return r.Files[at]
	}
	return sysapi.AuditFile{}
}

// ErrUnfinished says that a round has reached [AuditRound.Until]. The next one continues.
var ErrUnfinished = errors.New("the audit logs are not completely saved yet")

// listed returns the files by their keys. A node that leaves has given a copy of its log to another, and the longer counts.
func listed(files []sysapi.AuditFile) map[fileKey]sysapi.AuditFile {
	byKey := map[fileKey]sysapi.AuditFile{}
	for _, f := range files {
		if key := keyOf(cmp.Or(f.Removed, f.Node), f.ID()); f.Size > byKey[key].Size {
			byKey[key] = f
		}
	}
	return byKey
}

// Save stores what the folder lacks of the listed files, the newest first. It returns the nodes with entries that only the folder has.
func (s *AuditLogs) Save(ctx context.Context, r AuditRound) (onlyHere []string, err error) {
	if dir, local := s.store.(folder); local {
		for _, l := range slices.DeleteFunc(dir.leftovers(s.others), func(l leftover) bool { return !l.abandoned }) {
			_ = l.remove() // it has no people, and the next round tries again
		}
	}
	files := listed(r.Files)
	for node, ids := range r.Retired {
		for _, id := range ids {
			if key := keyOf(node, id); files[key].Size == 0 && len(s.files[key]) > 0 {
				err = cmp.Or(err, s.removeIf(ctx, key, func(backup.Piece) bool { return true }))
				delete(s.files, key)
			} else if files[key].Removed != "" { // a cancelled drain has left a copy, which may lack the end
				err = cmp.Or(err, s.removeIf(ctx, key, func(p backup.Piece) bool { return p.To > files[key].Size }))
			}
		}
	}
	s.checkSome(ctx, &r)
	for _, key := range slices.SortedFunc(maps.Keys(files), func(a, b fileKey) int { return files[b].Start.Compare(files[a].Start) }) {
		if s.returning[key] {
			continue
		}
		failure := s.saveFile(ctx, &r, key, files[key])
		if failure != nil && !errors.Is(failure, errUndeleted) && !errors.Is(failure, cloakroom.ErrConflict) { // those concern one file
			err = failure
			break
		}
		err = cmp.Or(err, failure)
	}
	plan := s.planMissing(&r, time.Now())
	if failure := s.applyMissing(ctx, &r, plan); err == nil {
		err = failure
	}
	return plan.onlyHere, err
}

// checkSome reads pieces at random, until it has read eight or 1 MiB. So in time it finds the damage that their sizes do not show.
func (s *AuditLogs) checkSome(ctx context.Context, r *AuditRound) {
	pieces, left := s.Pieces(ctx), 1<<20
	for _, i := range rand.Perm(len(pieces)) {
		if left <= 0 {
			return
		}
		stored, err := pieces[i].Read()
		if err != nil && !errors.Is(err, syscall.EIO) { // the piece may be whole
			return
		}
		if p := pieces[i].Piece; !r.Intact(p, stored) {
			s.damaged[p] = true
		}
		left -= max(len(stored), 128<<10)
	}
}

// NearlyFull reports whether the logs need over 80 % of the room that a disk has for them.
func (s *AuditLogs) NearlyFull(ctx context.Context, reserve int64) bool {
	var used int64
	for _, p := range s.Pieces(ctx) {
		used += p.StoredSize()
	}
	return s.full || s.free()-reserve < used/4
}

// saveFile completes one file under the current key, and then deletes its pieces under older keys.
func (s *AuditLogs) saveFile(ctx context.Context, r *AuditRound, key fileKey, f sysapi.AuditFile) error {
	p := backup.Piece{Node: key.node, Start: max(f.Start.Unix(), 0), File: f.ID(), Epoch: r.Epoch}
	for _, q := range s.files[key] {
		p.Version = max(p.Version, q.Version)
	}
	if slices.ContainsFunc(s.files[key], func(q backup.Piece) bool { return q.File == p.File && q.Version == p.Version && q.To > f.Size }) {
		p.Version++ // the node runs on an older copy of its folder, and has lost entries that these pieces have
	}
	current := func(q backup.Piece) bool { return q.File == p.File && q.Version == p.Version && q.Epoch == p.Epoch }
	for {
		var last backup.Piece
		used := map[backup.Piece]bool{}
		for _, q := range s.files[key] {
			if current(q) && !s.damaged[q] && q.From <= last.To && q.To > last.To {
				last, used[q] = q, true
			}
		}
		if last.To >= f.Size || last.To >= f.Needed && !r.All {
			return s.removeIf(ctx, key, func(q backup.Piece) bool {
				replaced := q.File == p.File && q.To <= last.To || q.File != p.File && !mayBeLonger(q, &f)
				return replaced && !used[q] && q.Version == p.Version && q.Epoch <= p.Epoch
			})
		}
		if r.isOver() {
			return ErrUnfinished
		}
		p.From = last.To
		if last.To-last.From < smallPiece {
			p.From = last.From
		}
		piece, err := r.Take(ctx, sysapi.AuditPieceOrder{File: f, Epoch: p.Epoch, From: p.From, Saved: last.To, Tag: last.Tag})
		p.To, p.Tag = piece.To, piece.Tag
		switch _, valid := backup.ParsePiece(p.Name()); {
		case err != nil:
			return err
		case piece.Differs && last.To > 0:
			p.Version++
			continue
		case !valid || p.To <= last.To:
			return fmt.Errorf("the node's piece of the audit log of %s: %w", p.Node, cloakroom.ErrMalformed)
		case s.free()-int64(len(piece.Data)) < r.Reserve:
			s.full = true
			return fmt.Errorf("the last %d MiB of the disk are reserved for backups of the people: give it more room, or lower audit.keep", r.Reserve>>20)
		}
		if s.damaged[p] {
			_ = s.store.remove(ctx, p.Name()) // if it stays, writing fails or replaces it
		}
		if err := s.write(ctx, p.Name(), piece.Data); err != nil {
			return err
		}
		s.damaged[p] = false
		at, _ := slices.BinarySearchFunc(s.files[key], p, backup.Piece.Compare)
		s.files[key] = slices.Compact(slices.Insert(s.files[key], at, p))
	}
}

// mayBeLonger reports whether p is of a compressed file, and f is only a plain copy, which may be from before the file was complete.
func mayBeLonger(p backup.Piece, f *sysapi.AuditFile) bool {
	return f.Removed != "" && p.File == f.ID()+"z"
}

// free returns the free bytes of the folder's disk. A bucket does not tell them.
func (s *AuditLogs) free() int64 {
	if dir, local := s.parent.store.(folder); local {
		if free, err := node.FreeSpace(string(dir) + "."); err == nil {
			return int64(min(free, math.MaxInt64/2))
		}
	}
	return math.MaxInt64 / 2
}

// write stores a file and reads it back.
func (s *AuditLogs) write(ctx context.Context, name string, data []byte) (err error) {
	if b, inS3 := s.store.(*bucket); inS3 {
		err = b.put(ctx, name, data)
	} else if err = s.makeFolder(ctx); err == nil || errors.Is(err, fs.ErrExist) {
		err = s.store.create(ctx, name, func(w io.Writer) error { _, err := w.Write(data); return err })
	}
	if err != nil {
		return err
	}
	stored, err := s.read(ctx, name)
	if err == nil && !bytes.Equal(stored, data) {
		err = errors.Join(fmt.Errorf("%s%s was read back with other bytes", s, name), s.store.remove(ctx, name))
	}
	return err
}

// makeFolder creates the local subfolder, if it is missing.
func (s *AuditLogs) makeFolder(ctx context.Context) error {
	if _, err := os.Stat(s.folder); err == nil {
		return nil
	}
	return s.parent.add(ctx, strings.TrimPrefix(s.folder, s.parent.folder), func() error { return os.Mkdir(s.folder, 0o700) })
}

var errUndeleted = errors.New("an old piece cannot be deleted")

func (s *AuditLogs) removeIf(ctx context.Context, key fileKey, which func(backup.Piece) bool) error {
	var p Pruned
	// The oldest go first, because their lock ends first.
	slices.SortFunc(s.files[key], func(a, b backup.Piece) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.To, b.To)) })
	s.files[key] = slices.DeleteFunc(s.files[key], func(q backup.Piece) bool {
		return p.Undeleted == nil && which(q) && p.remove(ctx, Location{store: s.store, name: q.Name()})
	})
	slices.SortFunc(s.files[key], backup.Piece.Compare)
	if _, inS3 := s.store.(*bucket); inS3 && p.Undeleted != nil && !errors.Is(p.Undeleted, errNoAnswer) {
		s.Locked = true
	} else if p.Undeleted != nil {
		return fmt.Errorf("%w: %w", errUndeleted, p.Undeleted)
	}
	return nil
}

// MakeRoom deletes pieces that the nodes can give again, those of the oldest files first, until the disk has about twice the room
// that a backup has just lacked. It reports whether it has deleted any. It deletes none if the last backup would still not fit.
func (s *AuditLogs) MakeRoom(ctx context.Context, list sysapi.AuditFileList) (deleted bool) {
	files, free, needed := listed(list.Files), s.free(), int64(0)
	if backups, _ := s.parent.entries(ctx, false, hasPeople); len(backups) > 0 && backups[0].fault == nil {
		needed = backups[0].archive.Size
	}
	pieces := slices.DeleteFunc(s.Pieces(ctx), func(p backup.StoredPiece) bool {
		key := keyOf(p.Node, p.File)
		return p.To > files[key].Size || p.Version != s.files[key][0].Version
	})
	possible, goal := free, 2*max(free, needed, 1<<19)
	for _, p := range pieces {
		possible += p.To - p.From
	}
	for _, p := range slices.Backward(pieces) {
		if possible >= needed && free < goal && s.store.remove(ctx, p.Name()) == nil {
			free, deleted = free+p.To-p.From, true
		}
	}
	return deleted
}
