package backupstore

import (
	"context"
	"io"

	"cloakroom/cmd/internal/backupload"
)

// OpenForLoading is [ParseFolder] for a node that loads its people from that folder or bucket.
func OpenForLoading(text string) (backupload.Folder, error) {
	l, err := ParseFolder(text)
	if err != nil {
		return nil, err
	}
	return loadFolder{l}, nil
}

// loadFolder implements [backupload.Folder].
type loadFolder struct{ at Location }

func (f loadFolder) String() string { return f.at.String() }

func (f loadFolder) List(ctx context.Context) ([]string, error) { return f.at.store.list(ctx) }

func (f loadFolder) Open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	return f.at.store.open(ctx, name)
}

func (f loadFolder) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return f.at.store.create(ctx, name, write)
}
