package datacmd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/ui/cli"
)

// The masks of numbers and booleans are 0 and false, so a file cannot show that they are masks. An export that has such
// masks therefore leaves a record for import: an empty file in the user's configuration folder, named after the SHA-256
// of the export's first hashedBytes bytes.

// hashedBytes is less than import reads ahead in a pipe, so the record exists before import looks for it.
const hashedBytes = rows.PipePreview / 2

func newExportHash() hash.Hash {
	return sha256.New() // not secret: this process has the file in ordinary memory anyway
}

// recordPath returns the path of the record for the export with that hash.
func recordPath(sum hash.Hash) (string, error) {
	folder, err := os.UserConfigDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(folder, "cloakroom", "masked-exports", hex.EncodeToString(sum.Sum(nil))), nil
}

// formSigns is what the values of an export show about their form. No answer names it.
type formSigns struct {
	mask  bool // a value has the asterisks of a mask, or the form is known to be masked
	plain bool // a value cannot be a mask, or the form is known to be plain
	zeros bool // a value has only 0 and false, like masked numbers and booleans
}

func (s *formSigns) masked() bool { return s.mask && !s.plain }

func (s *formSigns) add(value client.Value) {
	if s.plain {
		return // nothing can change the result
	}
	text := []byte(value.Text())
	switch {
	case rows.HasAsteriskMask(text, !value.IsText()):
		s.mask = true
	case value.IsText():
		s.plain = true
	default:
		zeros, others := rows.CountScalars(text)
		s.plain = s.plain || others > 0
		s.zeros = s.zeros || zeros > 0
	}
}

// settle asks the node for one person's plain values if the export has only 0 and false so far. It asks in no other
// case, because a refusal is audited as a denial.
func (s *formSigns) settle(ctx context.Context, r *resolver, person []cloakroom.Pseudonym, q client.Query) error {
	if !s.zeros || s.mask || s.plain {
		return nil
	}
	q.Form = "plain"
	_, _, err := r.resolvePrefix(ctx, person, q)
	s.plain = err == nil
	s.mask = errors.Is(err, cloakroom.ErrDenied)
	if s.mask {
		return nil
	}
	return err
}

// maskRecorder passes an export on to out, and records it if it has masked numbers or booleans.
type maskRecorder struct {
	out   io.Writer
	signs *formSigns
	notes io.Writer

	sum    hash.Hash
	hashed int
	done   bool
}

func newMaskRecorder(out io.Writer, signs *formSigns, notes io.Writer) *maskRecorder {
	return &maskRecorder{out: out, signs: signs, notes: notes, sum: newExportHash()}
}

// Write writes a part of the export.
func (m *maskRecorder) Write(text []byte) (int, error) {
	n := min(len(text), hashedBytes-m.hashed)
	m.sum.Write(text[:n])
	m.hashed += n
	if m.hashed == hashedBytes {
		m.record()
	}
	return m.out.Write(text)
}

// record saves the record, at most once. Call it at the end of the export. A failure is only a warning, because the
// export itself is complete, and a service may have no home folder.
func (m *maskRecorder) record() {
	if m.done {
		return
	}
	path, err := recordPath(m.sum)
	if m.signs.plain && err == nil {
		m.done = true
		_ = os.Remove(path) // a masked export with the same bytes had only true values; usually there is none
	}
	if !m.signs.zeros || !m.signs.masked() {
		return
	}
	m.done = true
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.WriteFile(path, nil, 0o600)
	}
	if err != nil {
		fmt.Fprintln(m.notes, "warning: import may take this export's 0 and false for true values, "+
			"because it could not be recorded as masked:", cli.ErrorText(err))
	}
}

// isRecorded reports whether a file is recorded as a masked export, and says so.
func isRecorded(notes io.Writer, file *rows.File) bool {
	sum := newExportHash()
	_, _ = io.CopyN(sum, file.Start(), hashedBytes) // the import reports a read error when it gets there
	path, err := recordPath(sum)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		return false
	}
	fmt.Fprintf(notes, "A masked export has written this file, so 0 and false are masks. "+
		"If you do mean to store them, delete %s\n", path)
	return true
}

// confirmZeros asks before it lets a file replace values if the file may be a masked export without a record: from
// another account, from an older release, or saved again. Without a terminal it only warns, because a script may
// write the same file to withdraw consents.
func confirmZeros(env *cli.Env, idColumn string, file *rows.File, recorded func() bool) error {
	if rows.Fold(idColumn) != rows.PseudonymColumn || !hasOnlyZeros(file) {
		return nil
	}
	if file.BeginsWithMasks() || recorded() {
		return nil // the importer rejects the rows
	}
	fmt.Fprintln(env.Err, "warning: every number and boolean in the file is 0 or false. "+
		"If it is a masked export, these masks replace the true values.")
	if env.Interactive() && !env.Confirm("Store them?") {
		return errors.New("nothing was imported")
	}
	return nil
}

// hasOnlyZeros reports whether a file has a 0 or false, and no JSON value that a mask would have changed. Text proves
// nothing, because somebody may have typed it into a masked export.
func hasOnlyZeros(file *rows.File) bool {
	var zeros, others int
	_ = file.Preview(func(row *rows.Row) bool { // the import reports a read error when it gets there
		for _, cell := range row.Cells {
			if !cell.Raw {
				continue
			}
			cellZeros, cellOthers := rows.CountScalars(cell.Value)
			zeros += cellZeros
			others += cellOthers
		}
		return others == 0
	})
	return zeros > 0 && others == 0
}
