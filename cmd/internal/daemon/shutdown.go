package daemon

import (
	"context"
	"errors"
	"strings"
	"time"

	"cloakroom/cmd/internal/systemd"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// backupTimeout is how long a stopping node waits for a backup. A cluster's only node begins with that. Any other first waits
// up to a minute for the other nodes, and the backup job of up saves for up to 55 seconds before. lastBackupTime leaves the
// requests in flight their time within the 150 seconds that a stop may take.
const (
	backupTimeout  = 50 * time.Second
	lastBackupTime = 120 * time.Second
)

// shutdown stops the node gracefully.
func (s *server) shutdown() error {
	began := time.Now()
	s.notify("STOPPING=1", "EXTEND_TIMEOUT_USEC=150000000", systemd.Status("Stopping: hands its work to other nodes"))
	if s.flags.Stopping != nil {
		s.flags.Stopping()
	}
	waiting := time.AfterFunc(time.Second, func() {
		s.log.Info("node delays its shutdown: other nodes are down, or are still copying data that only this node has; a second signal ends it immediately")
	})
	lost := s.node.AwaitOthers(context.Background())
	waiting.Stop()
	standsAlone := s.flags.Ready != nil && connect.IsLoopback(s.file.Cluster.Listen) // no warning for the only node of `up`
	if len(lost) > 0 && !standsAlone {
		s.log.Warn("node stops though it is needed", "reasons", strings.Join(lost, "; "))
	}
	s.log.Info("node stopping: leads are handed over, requests end")
	s.node.Leave(s.file.API.Linger)
	unsaved := s.awaitBackup(began)
	err := s.node.Close()
	if err == nil {
		s.log.Info("node stopped")
		s.notify(systemd.Status("Stopped"))
	}
	return errors.Join(unsaved, err)
}

// awaitBackup returns an error if the stop that began at that time loses writes.
func (s *server) awaitBackup(began time.Time) error {
	if s.node.Stage() != node.Ready {
		return nil
	}
	timeout := min(backupTimeout, lastBackupTime-time.Since(began))
	if s.node.OnlyMember() {
		timeout = backupTimeout - time.Since(began)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if s.flags.Stopping == nil { // the job of up has ended by now
		s.node.AwaitBackupJob(ctx)
	}
	return s.node.AwaitBackup(ctx, s.flags.SaveBackup)
}
