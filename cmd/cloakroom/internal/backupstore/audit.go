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

// smallPiece is the size below which the next piece of a file includes and replaces the last one.
// Otherwise a quiet node would leave a hundred thousand files a year.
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
	s := &AuditLogs{
		Location:  Location{store: folder(l.folder + sub), folder: l.folder + sub},
		parent:    l,
		of:        of,
		files:     map[fileKey][]backup.Piece{},
		damaged:   map[backup.Piece]bool{},
		returning: map[fileKey]bool{},
	}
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
		read := func() ([]byte, error) { return s.read(f.ctx, p.Name()) }
		list = append(list, backup.StoredPiece{Piece: p, Folder: f, Read: read})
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
	Rewrap  func(ctx context.Context, name string, data []byte, epoch cloakroom.Epoch) ([]byte, error)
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
	for _, f := range r.Files {
		if f.Node == node && f.Removed == "" {
			return f
		}
	}
	return sysapi.AuditFile{}
}

// ErrUnfinished says that a round has reached [AuditRound.Until]. The next one continues.
var ErrUnfinished = errors.New("the audit logs are not completely saved yet")

// listed returns the nodes' files by their keys. Of two copies of a file, as after a drain, it takes the longer.
func listed(files []sysapi.AuditFile) map[fileKey]sysapi.AuditFile {
	byKey := map[fileKey]sysapi.AuditFile{}
	for _, f := range files {
		if key := keyOf(cmp.Or(f.Removed, f.Node), f.ID()); f.Size > byKey[key].Size {
			byKey[key] = f
		}
	}
	return byKey
}

// Save stores what the folder lacks of the listed files, the newest first.
// It returns the nodes with entries that only the folder has.
func (s *AuditLogs) Save(ctx context.Context, r AuditRound) (onlyHere []string, err error) {
	if dir, local := s.store.(folder); local {
		for _, l := range dir.leftovers(s.others) {
			if l.abandoned {
				_ = l.remove() // it has no people, and the next round tries again
			}
		}
	}
	files := listed(r.Files)
	s.checkSome(ctx, &r)
	newestFirst := func(a, b fileKey) int { return files[b].Start.Compare(files[a].Start) }
	for _, key := range slices.SortedFunc(maps.Keys(files), newestFirst) {
		if s.returning[key] {
			continue
		}
		failure := s.saveFile(ctx, &r, key, files[key])
		concernsOneFile := errors.Is(failure, errUndeleted) || errors.Is(failure, cloakroom.ErrConflict)
		if failure != nil && !concernsOneFile {
			err = failure
			break
		}
		if err == nil {
			err = failure
		}
	}
	plan := s.planMissing(&r, time.Now())
	failure := s.applyMissing(ctx, &r, plan)
	if err == nil {
		err = failure
	}
	return plan.onlyHere, err
}

// checkSome reads pieces at random, until it has read eight or 1 MiB.
// So in time it finds the damage that their sizes do not show.
func (s *AuditLogs) checkSome(ctx context.Context, r *AuditRound) {
	pieces := s.Pieces(ctx)
	left := 1 << 20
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

// saveFile stores the bytes of f that the folder lacks under the current key epoch, one [backup.Piece] at a time. It
// then deletes the pieces that those replace. If f contradicts the saved bytes, it keeps them and saves a new version.
func (s *AuditLogs) saveFile(ctx context.Context, r *AuditRound, key fileKey, f sysapi.AuditFile) error {
	p := backup.Piece{Node: key.node, Start: max(f.Start.Unix(), 0), File: f.ID(), Epoch: r.Epoch}
	p.Version = newestVersion(s.files[key])
	exceedsFile := func(q backup.Piece) bool { return q.File == p.File && q.Version == p.Version && q.To > f.Size }
	if slices.ContainsFunc(s.files[key], exceedsFile) {
		p.Version++ // the node runs on an older copy of its folder, and has lost entries that these pieces have
	}
	for {
		used, last := s.contiguousPieces(key, p)
		complete := last.To >= f.Size
		sufficient := last.To >= f.Needed && !r.All
		if complete || sufficient {
			return s.removeIf(ctx, key, func(q backup.Piece) bool { return !used[q] && isReplaced(q, p, last.To, &f) })
		}
		if r.isOver() {
			return ErrUnfinished
		}
		p.From = last.To
		if last.To-last.From < smallPiece {
			p.From = last.From
		}
		order := sysapi.AuditPieceOrder{File: f, Epoch: p.Epoch, From: p.From, Saved: last.To, Tag: last.Tag}
		piece, err := r.Take(ctx, order)
		if err != nil {
			return err
		}
		if piece.Differs && last.To > 0 { // the node's file does not begin with the saved bytes
			p.Version++
			continue
		}
		p.To = piece.To
		p.Tag = piece.Tag
		if _, valid := backup.ParsePiece(p.Name()); !valid || p.To <= last.To {
			return fmt.Errorf("the node's piece of the audit log of %s: %w", p.Node, cloakroom.ErrMalformed)
		}
		if err := s.addPiece(ctx, key, p, piece.Data, r.Reserve); err != nil {
			return err
		}
	}
}

// contiguousPieces returns the undamaged pieces that cover a file from its start to its first hole, and the last of
// them. It considers only pieces with the file ID, version and key epoch of current.
func (s *AuditLogs) contiguousPieces(
	key fileKey, current backup.Piece,
) (used map[backup.Piece]bool, last backup.Piece) {
	used = map[backup.Piece]bool{}
	for _, p := range s.files[key] {
		isCurrent := p.File == current.File && p.Version == current.Version && p.Epoch == current.Epoch
		extends := p.From <= last.To && p.To > last.To
		if isCurrent && extends && !s.damaged[p] {
			used[p] = true
			last = p
		}
	}
	return used, last
}

// isReplaced reports whether the piece old is no longer needed, once f is saved up to the offset savedTo
// with the file ID, version and key epoch of current.
func isReplaced(old, current backup.Piece, savedTo int64, f *sysapi.AuditFile) bool {
	if old.Version != current.Version || old.Epoch > current.Epoch {
		return false
	}
	if old.File != current.File { // one of the two is compressed, so their offsets cannot be compared
		return !mayBeLonger(old, f)
	}
	return old.To <= savedTo
}

// addPiece stores a piece and adds it to s.files, unless fewer than reserve bytes would stay free.
func (s *AuditLogs) addPiece(ctx context.Context, key fileKey, p backup.Piece, data []byte, reserve int64) error {
	if s.free()-int64(len(data)) < reserve {
		s.full = true
		return fmt.Errorf("the last %d MiB of the disk are reserved for backups of the people: give it more room",
			reserve>>20)
	}
	if s.damaged[p] {
		_ = s.store.remove(ctx, p.Name()) // if it stays, writing fails or replaces it
	}
	if err := s.write(ctx, p.Name(), data); err != nil {
		return err
	}
	s.damaged[p] = false
	at, _ := slices.BinarySearchFunc(s.files[key], p, backup.Piece.Compare)
	s.files[key] = slices.Compact(slices.Insert(s.files[key], at, p))
	return nil
}

// mayBeLonger reports whether p is of a compressed file, and f is only a plain copy,
// which may be from before the file was complete.
func mayBeLonger(p backup.Piece, f *sysapi.AuditFile) bool {
	return f.Removed != "" && p.File == f.ID()+"z"
}

// free returns the free bytes of the folder's disk. If they are unknown, as for a bucket, it returns a huge number that
// callers can still double without an overflow.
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
	s.giveToOwner(name)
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
	name := strings.TrimPrefix(s.folder, s.parent.folder)
	if err := s.parent.add(ctx, name, func() error { return os.Mkdir(s.folder, 0o700) }); err != nil {
		return err
	}
	s.giveToOwner("")
	return nil
}

var errUndeleted = errors.New("an old piece cannot be deleted")

// removeIf deletes the selected pieces of a file, and stops at the first failure.
// A bucket's refusal is no error, but sets [AuditLogs.Locked].
func (s *AuditLogs) removeIf(ctx context.Context, key fileKey, selected func(backup.Piece) bool) error {
	// The oldest go first, because their lock ends first.
	slices.SortFunc(s.files[key], func(a, b backup.Piece) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.To, b.To))
	})
	var result Pruned
	s.files[key] = slices.DeleteFunc(s.files[key], func(p backup.Piece) bool {
		if result.Undeleted != nil || !selected(p) {
			return false
		}
		return result.remove(ctx, Location{store: s.store, name: p.Name()})
	})
	slices.SortFunc(s.files[key], backup.Piece.Compare)
	if result.Undeleted == nil {
		return nil
	}
	if _, inS3 := s.store.(*bucket); inS3 && !errors.Is(result.Undeleted, errNoAnswer) {
		s.Locked = true
		return nil
	}
	return fmt.Errorf("%w: %w", errUndeleted, result.Undeleted)
}

// MakeRoom deletes pieces that the nodes can give again, those of the oldest files first, until the disk has about
// twice the room that a backup has just lacked. It reports whether it has deleted any.
// It deletes none if the last backup would still not fit.
func (s *AuditLogs) MakeRoom(ctx context.Context, list sysapi.AuditFileList) (deleted bool) {
	free := s.free()
	var needed int64
	if backups, _ := s.parent.entries(ctx, false, hasPeople); len(backups) > 0 && backups[0].fault == nil {
		needed = backups[0].archive.Size
	}
	pieces := s.replaceablePieces(ctx, listed(list.Files))
	possible := free
	for _, p := range pieces {
		possible += p.To - p.From
	}
	if possible < needed {
		return false
	}
	goal := 2 * max(free, needed, 1<<19)
	for _, p := range slices.Backward(pieces) {
		if free >= goal {
			break
		}
		if err := s.store.remove(ctx, p.Name()); err == nil {
			free += p.To - p.From
			deleted = true
		}
	}
	return deleted
}

// replaceablePieces returns the pieces that the nodes can give again, those of the newest file first.
func (s *AuditLogs) replaceablePieces(ctx context.Context, files map[fileKey]sysapi.AuditFile) []backup.StoredPiece {
	return slices.DeleteFunc(s.Pieces(ctx), func(p backup.StoredPiece) bool {
		key := keyOf(p.Node, p.File)
		f := files[key]
		mayExceedFile := p.To > f.Size || mayBeLonger(p.Piece, &f)
		otherVersion := p.Version != s.files[key][0].Version
		return mayExceedFile || otherVersion
	})
}
