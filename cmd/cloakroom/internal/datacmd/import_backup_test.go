package datacmd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// scriptedBackups gives its states in turn, and then repeats the last. A nil state is a node that does not answer.
type scriptedBackups struct{ states []*client.BackupState }

func (s *scriptedBackups) BackupState(context.Context) (client.BackupState, error) {
	state := s.states[0]
	if len(s.states) > 1 {
		s.states = s.states[1:]
	}
	if state == nil {
		return client.BackupState{}, cloakroom.ErrUnavailable
	}
	return *state, nil
}

func (s *scriptedBackups) RequestBackup(ctx context.Context) (client.BackupState, error) {
	state, err := s.BackupState(ctx)
	state.Requested = 10
	return state, err
}

func TestAnImportEndsWithABackupOrSaysThatItHasNone(t *testing.T) {
	saved := func(epoch, restarts uint64) *client.BackupState {
		return &client.BackupState{MemoryOnly: true, HasBackups: true, Saved: epoch, Restarts: restarts}
	}
	for name, c := range map[string]struct {
		states []*client.BackupState
		says   string
		fails  bool
		takes  time.Duration
	}{
		"on disk":      {states: []*client.BackupState{{}, nil}},
		"no backups":   {states: []*client.BackupState{{MemoryOnly: true}, nil}, says: "No backup has"},
		"saved":        {states: []*client.BackupState{saved(1, 0), nil, saved(9, 0), saved(10, 0)}, says: "A backup has", takes: time.Second},
		"never saved":  {states: []*client.BackupState{saved(9, 0)}, says: "no backup has them yet", fails: true, takes: backupTimeout},
		"a lost shard": {states: []*client.BackupState{saved(1, 0), saved(10, 1)}, says: "a shard was lost", fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backup, err := newBackupWait(t.Context(), &scriptedBackups{c.states})
				if err != nil {
					t.Fatal(err)
				}
				var said strings.Builder
				began := time.Now()
				if err = backup.await(t.Context(), &said); err != nil {
					said.WriteString(err.Error())
				}
				if took := time.Since(began); (err != nil) != c.fails || !strings.Contains(said.String(), c.says) || took != c.takes {
					t.Errorf("got %q and %v after %v, want %q after %v", &said, err, took, c.says, c.takes)
				}
			})
		})
	}
}
