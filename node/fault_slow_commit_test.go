package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// slowLogs is a disk that delays each fsync of the Raft logs in one folder.
type slowLogs struct {
	disk.FS
	folder string
	delay  atomic.Int64 // a time.Duration
}

func newSlowLogs(folder string) *slowLogs {
	return &slowLogs{FS: unsyncedFS{disk.OS()}, folder: folder}
}

func (s *slowLogs) use(cfg *node.Config) { cfg.FS = s }

func (s *slowLogs) Create(name string) (disk.File, error) { return s.open(s.FS.Create, name) }
func (s *slowLogs) Edit(name string) (disk.File, error)   { return s.open(s.FS.Edit, name) }

func (s *slowLogs) open(open func(string) (disk.File, error), name string) (disk.File, error) {
	f, err := open(name)
	if err == nil && strings.Contains(name, s.folder) && strings.Contains(name, ".seg") {
		f = slowLogFile{f, &s.delay}
	}
	return f, err
}

type slowLogFile struct {
	disk.File
	delay *atomic.Int64
}

func (f slowLogFile) Sync() error {
	<-time.After(time.Duration(f.delay.Load()))
	return nil
}

// A reservation was given up after three seconds, although the request had ten.
func TestAUniqueValueIsStoredWhenItsReservationIsSlow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		logs := newSlowLogs("/shards/")
		unique := func(cfg *node.InitConfig) { cfg.Schema = with(devConfig(), withUniqueEmail).Schema }
		s := newCluster(t, options{disk: "continuous", config: logs.use, init: unique})
		logs.delay.Store(int64(3100 * time.Millisecond))
		defer logs.delay.Store(0)
		s.call("POST", "/v1/subjects", withEmail("a@example.org")).want(t, 201, "")
	})
}

// A starting node gave up each request for a subkey number after five seconds, and so never got one.
func TestANodeStartsWhenTheDirectoryIsSlow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		logs := newSlowLogs("/directory/")
		s := newCluster(t, options{disk: "continuous", config: logs.use})
		s.kill("n1")
		logs.delay.Store(int64(5500 * time.Millisecond))
		defer logs.delay.Store(0)
		s.giveShares(s.startSealed()).waitReady()
	})
}

// The removal at the provisional person was given up after three seconds, so every attempt had an unknown outcome.
func TestAUniqueValueMovesFromAProvisionalPersonWhenItsRemovalIsSlow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		logs := newSlowLogs("/shards/")
		s := newCluster(t, options{disk: "continuous", config: logs.use})
		person := s.deposit(withEmail("old@example.org"))
		draft := s.deposit(signUp("new@example.org"))
		logs.delay.Store(int64(3100 * time.Millisecond))
		defer logs.delay.Store(0)
		s.callSubject("PATCH", person, "", moveEmail(draft, "new@example.org")).want(t, 200, "")
	})
}
