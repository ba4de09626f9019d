package audit

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"
)

// FileInfo describes one file of a log.
type FileInfo struct {
	Handle string    // see [FileSet.Files]
	First  uint64    // number of the first entry
	Start  time.Time // time of the first entry
	Size   int64     // bytes that are on disk
	Needed int64     // Size without the routine entries at the end of the log
}

// List lists the files, oldest first, and a fault for each that cannot be read.
// routine has the actions whose entries need no backup of their own.
func (s FileSet) List(ctx context.Context, routine []string) (files []FileInfo, faults []string, _ error) {
	list, faults := s.listFiles(ctx)
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}
	for _, v := range list {
		files = append(files, FileInfo{v.id() + ":" + v.name, v.first.Seq, v.at, v.size, v.size})
	}
	if len(list) == 0 || s.Live == "" {
		return files, faults, nil
	}
	last := list[len(list)-1]
	f, err := s.reopen(ctx, last.name, last.id())
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	// Without the sync, a power cut could drop bytes that a backup has. A failing disk must still give its log.
	_ = f.Sync()
	n := min(last.size, 64<<10)
	end, err := io.ReadAll(io.NewSectionReader(f, last.size-n, n))
	for _, line := range slices.Backward(slices.Collect(bytes.Lines(end))) {
		inLine := func(action string) bool { return bytes.Contains(line, []byte(`,"action":"`+action+`"`)) }
		if !slices.ContainsFunc(routine, inLine) {
			break
		}
		files[len(files)-1].Needed -= int64(len(line))
	}
	return files, faults, err
}
