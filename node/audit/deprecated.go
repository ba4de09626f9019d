package audit

import (
	"context"
	"errors"
	"io"
	"time"
)

// Shelf is the former name of [FileSet].
//
// Deprecated: Use FileSet.
type Shelf = FileSet

// Unpack is the former name of Decompress.
//
// Deprecated: Use Decompress.
func Unpack(file io.Reader) (text io.Reader, plain bool, err error) { return Decompress(file) }

// Meets is the former name of Overlaps.
//
// Deprecated: Use Overlaps.
func (s Span) Meets(a, b time.Time) bool { return s.Overlaps(a, b) }

// Shelf is the former name of Files.
//
// Deprecated: Use Files.
func (s *Search) Shelf(ctx context.Context, files FileSet) { s.Files(ctx, files) }

// Describe is like List, but fails if any file cannot be read.
//
// Deprecated: Use List.
func (s FileSet) Describe(ctx context.Context, routine []string) ([]FileInfo, error) {
	files, faults, err := s.List(ctx, routine)
	if len(faults) > 0 {
		return nil, errors.New(faults[0])
	}
	return files, err
}

// Token is the former name of [EncryptedID].
//
// Deprecated: Use EncryptedID.
type Token = EncryptedID
