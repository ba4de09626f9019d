package admin

import (
	"testing"
	"testing/synctest"

	"cloakroom/node/folder"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
)

// Each status and each scrape used to wait for the disk, with a thread of its own.
func TestWarningsDoNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		over := make(chan struct{})
		defer close(over)
		m := NewMonitor(Config{Node: new(self.Node), Unsealer: new(seal.Unsealer), Exposed: func() []folder.Exposure {
			<-over
			return nil
		}})
		if got := m.fileWarnings(); len(got) > 0 {
			t.Errorf("got %v", got)
		}
	})
}
