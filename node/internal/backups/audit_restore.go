package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
	"cloakroom/node/audit"
	"cloakroom/node/internal/audittrail"
	"cloakroom/securemem/keyring"
	"cloakroom/snapshot"
)

// copyPieces copies the saved audit logs into dir, one [backup.Piece] at a time and the newest first, as far as they
// fit. It first reserves room for the people's backup. The pieces get a third of the rest, because the restore stores
// each of them again, decrypted.
func (o *Order) copyPieces(s *Set, dir string) error {
	free, err := o.FS.Free(dir)
	roomKnown := err == nil
	room := (int64(free) - 3*s.People.Size) / 3
	for p := range backup.ReadPieces(o.Pieces) {
		room -= p.To - p.From
		if roomKnown && room < 0 {
			s.Warnings = append(s.Warnings, "this disk has room for only a part of the audit logs; "+
				"`cloakroom backup verify --audit-out` writes all of them elsewhere")
			break
		}
		data, err := p.Read()
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
			s.Warnings = append(s.Warnings, "the audit logs will lack a piece: "+err.Error())
			continue
		}
		if err != nil {
			return err
		}
		if err := disk.Replace(o.FS, filepath.Join(dir, p.Name()), data); err != nil {
			return err
		}
		h, _ := snapshot.ReadHeader(bytes.NewReader(data)) // the node reports a damaged piece
		s.AuditTime = max(s.AuditTime, h.Created)
	}
	return nil
}

// RestoreAudit writes the audit logs beside the node's own, as the logs of removed nodes. It can be repeated.
func (s *Set) RestoreAudit(
	ctx context.Context, fsys disk.FS, auditFile string, ring *keyring.Keyring, log *slog.Logger,
) error {
	if auditFile == "" {
		return nil
	}
	w := &logWriter{dir: audittrail.RemovedDir(auditFile, "")}
	err := w.writeAll(ctx, s.Set, ring, func(a *backup.Archive) (io.ReadCloser, error) { return fsys.Open(a.Name) })
	if err == nil {
		err = w.splitForks()
	}
	if err == nil {
		err = w.dropSurvivors(ctx, audit.FileSet{Dir: filepath.Dir(auditFile), Live: filepath.Base(auditFile)})
	}
	s.HasLogs = len(w.written) > 0
	for _, fault := range slices.Concat(w.damaged, w.keyless) {
		log.Warn("the restored audit logs lack a piece", "reason", fault)
	}
	return err
}

// logWriter decrypts the audit logs of a set of backups into one subfolder for each node.
type logWriter struct {
	dir string // "": only count the bytes

	written          map[string]bool // paths
	bytes            int64
	damaged, keyless []string
	spans            spans // nil: not wanted
}

// writeAll writes the logs that are inside a backup, and then those that were saved as separate pieces.
func (w *logWriter) writeAll(ctx context.Context, set *backup.Set, ring *keyring.Keyring, open Opener) error {
	w.written = map[string]bool{}
	if a := set.Audit(); a != nil {
		file, err := open(a)
		if err != nil {
			return err
		}
		defer file.Close()
		err = backup.WalkAudit(file, a.Cluster, ring, func(node string, number, piece int, r io.Reader) error {
			name := fmt.Sprint("restored.", number)
			data, err := io.ReadAll(r)
			if err != nil {
				return err
			} else if len(data) == 0 && piece == 0 {
				name = audit.NoEntries
			}
			return w.append(node, name, data)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", a.Name, err)
		}
	}
	if err := w.writePieces(ctx, set, ring); err != nil {
		return err
	}
	return w.finish(ctx)
}

// writePieces appends each saved piece to its file. It leaves out the pieces that it cannot open, because a gap in the
// log must not stop the restore of the people.
func (w *logWriter) writePieces(ctx context.Context, set *backup.Set, ring *keyring.Keyring) error {
	ends := map[[2]string]int64{} // by node and file name: where the last written piece ends
	for p := range backup.ReadPieces(set.Pieces) {
		name := audit.CopyName(p.File)
		if p.Version > 0 {
			name += fmt.Sprint(".", p.Version)
		}
		end := ends[[2]string{p.Node, name}]
		if p.To <= end {
			continue
		}
		if _, err := ring.SnapshotIdentity(p.Epoch); err != nil {
			text := fmt.Sprintf("a part of the audit log of %s needs key epoch %d, which these backups lack",
				p.Node, p.Epoch)
			if !slices.Contains(w.keyless, text) {
				w.keyless = append(w.keyless, text)
			}
			continue
		}
		data, err := p.Decrypt(set.Files[0].Cluster, ring)
		if err == nil && w.spans != nil {
			w.spans.add(p.Piece, data)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			w.damaged = append(w.damaged, p.Name()+": "+err.Error())
			continue
		case p.From <= end:
			data = data[end-p.From:]
		case strings.HasSuffix(p.File, "z"): // nothing after a hole can be decompressed
			continue
		default: // the numbers of the entries show the hole
			_, data, _ = bytes.Cut(data, []byte("\n"))
			data = append([]byte("{\n"), data...)
		}
		if err := w.append(p.Node, name, data); err != nil {
			return err
		}
		ends[[2]string{p.Node, name}] = p.To
	}
	return nil
}

// append adds data to a file of a node's log. The first call for a file drops what an earlier attempt has left in it.
func (w *logWriter) append(node, name string, data []byte) error {
	w.bytes += int64(len(data))
	if w.dir == "" {
		return nil
	}
	path := filepath.Join(w.dir, node, name)
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if !w.written[path] {
		w.written[path] = true
		flags |= os.O_TRUNC
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	out, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(data)
	return errors.Join(err, out.Close())
}

// finish deletes the second copies of files, and syncs the rest. It goes on after a failure, and returns the first.
func (w *logWriter) finish(ctx context.Context) error {
	failures := []error{w.dropSecondCopies(ctx)}
	for path := range w.written {
		failures = append(failures, syncFile(path))
		failures = append(failures, disk.OS().SyncDir(filepath.Dir(path)))
		failures = append(failures, disk.OS().SyncDir(w.dir))
	}
	return firstError(failures)
}

// firstError returns the first error that is not nil, if there is one.
func firstError(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// markEnds records in each written log that later entries may be missing. Otherwise a query would take a lost node's
// log for complete.
func (w *logWriter) markEnds(now time.Time) error {
	var failures []error
	for _, dir := range w.folders() {
		line := audit.FileSet{Dir: dir}.LossLine(now, func(audit.Head) time.Time { return time.Time{} })
		if line != nil {
			failures = append(failures, disk.Replace(disk.OS(), filepath.Join(dir, audit.LossFile(now)), line))
		}
	}
	return firstError(failures)
}

func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
