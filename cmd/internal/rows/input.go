package rows

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync/atomic"
)

// PipePreview is how many bytes of a pipe stay in memory to be read again.
const PipePreview = 32 << 20

// errPreviewEnd ends the preview of a long pipe. With io.EOF, a cut-off last line would count as whole.
var errPreviewEnd = errors.New("the rest of the pipe cannot be read twice: name a file")

// input is the bytes of a file or a pipe.
type input struct {
	start *io.SectionReader // the part that can be read repeatedly
	rest  io.Reader         // the remainder of a long pipe, or nil
	name  string            // of a file, or ""
	total int64             // size, or 0 if it is not known
	read  atomic.Int64
}

func newInput(src io.Reader) (*input, error) {
	if file, ok := src.(interface {
		io.ReaderAt
		io.Seeker
	}); ok {
		from, _ := file.Seek(0, io.SeekCurrent)
		if end, err := file.Seek(0, io.SeekEnd); err == nil && end > from {
			in := &input{start: io.NewSectionReader(file, from, end-from), total: end - from}
			if named, ok := src.(*os.File); ok && named != os.Stdin {
				in.name = named.Name()
			}
			return in, nil
		}
	}
	kept, err := io.ReadAll(io.LimitReader(src, PipePreview))
	in := &input{start: io.NewSectionReader(bytes.NewReader(kept), 0, int64(len(kept)))}
	if len(kept) == PipePreview {
		in.rest = src
	}
	return in, err
}

// preview returns a reader for the part that can be read repeatedly.
func (in *input) preview() io.Reader {
	start := io.NewSectionReader(in.start.Outer())
	if in.rest == nil {
		return start
	}
	return io.MultiReader(start, failing{errPreviewEnd})
}

// whole returns a reader for all bytes, which counts them in in.read.
func (in *input) whole() io.Reader {
	var all io.Reader = io.NewSectionReader(in.start.Outer())
	if in.rest != nil {
		all, in.rest = io.MultiReader(all, in.rest), failing{errPreviewEnd}
	}
	in.read.Store(0)
	return counting{all, &in.read}
}

type counting struct {
	src  io.Reader
	read *atomic.Int64
}

func (c counting) Read(p []byte) (int, error) {
	n, err := c.src.Read(p)
	c.read.Add(int64(n))
	return n, err
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// unlessEnd returns nil for the end of a file or of its preview.
func unlessEnd(err error) error {
	if err == io.EOF || errors.Is(err, errPreviewEnd) {
		return nil
	}
	return err
}

// head returns up to n bytes. The next full pass reports a read error.
func head(src io.Reader, n int64) []byte {
	text, _ := io.ReadAll(io.LimitReader(src, n))
	return text
}
