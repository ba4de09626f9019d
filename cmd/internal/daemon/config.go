package daemon

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom/cmd/internal/backupload"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// config builds the node's configuration from the file and the flags.
func (s *server) config() (node.Config, error) {
	f := s.file
	cfg := node.Config{
		Name: f.Node.Name, Folder: f.Node.Data, Logger: s.log, KeepDumpable: s.env.KeepDumpable,
		Network: &node.Network{Listen: f.Cluster.Listen, Advertise: f.Cluster.Advertise, Zone: f.Node.Zone, API: f.APIAddress()},
		OwnTLS:  f.API.TLS == "internal", APINames: f.CertificateHosts(), Moved: f.Cluster.Moved, Linger: f.API.Linger,
		JoinNames: f.JoinNames(), MayLeaveLoopback: s.flags.Advertised, OwnRestore: s.flags.Restored, Setup: s.flags.Setup,
	}
	cfg.Network.ZoneUnknown = f.ZoneUnknown
	cfg.KeepConnections = f.API.KeepConnections
	if cli.InPod() && s.flags.wait {
		cfg.RemovalDelay = podRemovalDelay
	}
	cfg.LimitCallers(f.Limits.Connections, f.Limits.Requests, f.Limits.Streams, f.Limits.StreamsEach)
	if _, given := f.Given("recovery.mode"); given {
		cfg.RecoveryMode = f.Recovery.Mode
	}
	if _, given := f.Given("cluster.shards"); given {
		cfg.Shards = f.Cluster.Shards
	}
	if _, given := f.Given("cluster.replication"); given {
		cfg.Replication = f.Cluster.Replication
	}
	if _, given := f.Given("cluster.dead_after"); given {
		cfg.DeadAfter = f.Cluster.DeadAfter
	}
	if _, given := f.Given("cluster.handover_window"); given {
		cfg.HandoverWindow = f.Cluster.HandoverWindow
	}
	if _, given := f.Given("cluster.read_replicas"); given {
		cfg.ReadReplicas = &f.Cluster.ReadReplicas
	}
	cfg.ShareFiles, cfg.SecretFiles = s.flags.Shares, []string{f.API.Key, f.Browser.Key, s.flags.JoinToken}
	cfg.ShareCommands = s.flags.ShareCommands
	cfg.Machine = s.flags.machine()
	cfg.ShareInFolder = s.flags.ShareInFolder
	if err := s.configureBackups(&cfg); err != nil {
		return cfg, err
	}
	cfg.Installs = f.Cluster.Installs
	if err := cfg.LimitMemory(f.Memory.Lock, f.Memory.Limit); err != nil {
		return cfg, err
	}
	budget, err := node.FindBudget()
	if err == nil {
		if text := memoryLimitWarning(f.Memory.Limit, &budget); text != "" {
			s.log.Warn("memory.limit is too high", "reason", text)
		}
	}
	if f.Memory.Limit == 0 {
		if err != nil {
			return cfg, err
		}
		cfg.FitMemory(budget)
		s.log.Info("memory for records follows from what there is",
			"records_mib", budget.RecordsFor(f.Recovery.Mode)>>20, "of_mib", budget.Total>>20, "control_group", budget.Bounded)
	}
	if s.certs, err = s.loadCertificates("api.tls", f.API.Cert, f.API.Key); err != nil {
		return cfg, err
	}
	if s.browserCerts, err = s.loadCertificates("browser.tls", f.Browser.Cert, f.Browser.Key); err != nil {
		return cfg, err
	}
	cfg.TLS = s.certs.config()
	if cfg.JoinToken, err = s.joinToken(); err != nil {
		return cfg, err
	}
	cfg.AuditMaxSize, cfg.AuditKeep = f.Audit.MaxSize, f.Audit.Keep
	cfg.Audit.CountRepeats = !f.Audit.EachRequest
	if f.Audit.Stdout {
		cfg.Audit.Copy = s.env.Out
	}
	return cfg, cfg.RecordIn(f.Audit.File, f.Audit.OnFailure)
}

// configureBackups tells the node where it loads its people from, and what it compares its folder with.
func (s *server) configureBackups(cfg *node.Config) error {
	cfg.MemoryOnly = s.flags.MemoryOnly
	cfg.BackupsWereOff = s.flags.BackupsWereOff
	cfg.CompleteBackup = s.flags.CompleteBackup
	source := s.flags.Backups
	if place := s.file.Recovery.Backups; source == nil && place != "" {
		folder, err := s.openBackups(place)
		if err != nil {
			return cli.Usagef("recovery.backups: %v", err) // not wrapped: the hints for a failed request do not fit
		}
		source = &backupload.Source{Folder: folder, GiveUp: "start once without recovery.backups"}
	}
	if source != nil {
		source.Configure(cfg)
	}
	if !s.flags.SkipAgeCheck {
		cfg.CheckAge = s.checkAge
	}
	return nil
}

func (s *server) openBackups(place string) (backupload.Folder, error) {
	switch {
	case !strings.Contains(place, "://"):
		return backupload.Dir(strings.TrimSuffix(place, "/") + "/"), nil
	case s.flags.OpenBucket == nil:
		return nil, errors.New("cloakroom-node loads only from a folder: name one, or start the node with `cloakroom node run`")
	}
	return s.flags.OpenBucket(place)
}

// loadCertificates reads the certificate of a listener. It returns nil if there are no files.
func (s *server) loadCertificates(setting, cert, key string) (*certReloader, error) {
	if cert == "" {
		return nil, nil
	}
	c := &certReloader{setting: setting, cert: cert, key: key}
	if err := c.load(); err != nil {
		return nil, err
	}
	if err := c.check(); err != nil { // start anyway: the cluster needs the node
		s.log.Error("clients will refuse this node", "reason", err)
	}
	return c, nil
}

// NotifyHangup returns a channel that receives each SIGHUP until stop is called. An unhandled SIGHUP
// ends the process, so a node keeps the handler for its whole run.
func NotifyHangup() (hangup chan os.Signal, stop func()) {
	hangup = make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	return hangup, func() { signal.Stop(hangup) }
}

// startReloader reloads the configuration file on each SIGHUP, and watches the files of api.tls and
// browser.tls, until stop is called.
func (s *server) startReloader(ctx context.Context, hangup <-chan os.Signal) (stop func()) {
	s.noteReload(true) // the unit waits for a result only if the file exists
	return InBackground(ctx, func(ctx context.Context) {
		ticker := time.NewTicker(certCheckInterval)
		defer ticker.Stop()
		for {
			select {
			case <-hangup:
				s.noteReload(s.whileReloading(s.reload))
			case <-ticker.C:
				for _, c := range []*certReloader{s.certs, s.browserCerts} {
					if c != nil {
						c.reloadIfChanged(s.log)
					}
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

// reload applies the settings that can change at run time, and logs the changes that need a restart.
// An invalid file changes nothing. It returns false if it has refused the file, its certificate or its limits.
func (s *server) reload() bool {
	next, err := nodefile.Read(s.file.Path)
	if err != nil {
		for _, fault := range failure.Faults(err) {
			s.log.Error("configuration fault", "file", s.file.Path, "fault", fault)
		}
		s.log.Error("the new configuration was not applied: correct it and send SIGHUP again", "error", err)
		return false
	}
	if s.flags.MemoryOnly {
		next.Recovery.Backups = s.running.Recovery.Backups // up writes that key, and does not use it
	}
	applied := true
	taken, restart := s.running.Compare(next)
	if s.certs != nil && next.TLSFiles() {
		s.certs.cert, s.certs.key = next.API.Cert, next.API.Key
		if changed, err := s.certs.replace(s.log); err != nil {
			s.log.Error(msgCertificateKept, "error", err)
			applied = false
		} else if changed {
			taken = append(taken, "api.tls")
		}
	}
	setLogLevel(s.level, next)
	s.node.SetMoved(next.Cluster.Moved)
	l := &next.Limits
	if err := s.node.LimitCallers(l.Connections, l.Requests, l.Streams, l.StreamsEach); err != nil {
		s.log.Error("the new limits were not applied", "error", err)
		applied = false
	}
	s.log.Info("configuration read again", "taken_over", strings.Join(taken, ", "))
	shared := slices.DeleteFunc(slices.Clone(restart), func(key string) bool { return !nodefile.Shared(key) })
	if len(shared) > 0 {
		s.log.Error("cluster-wide configuration keys can't be changed here: the next start would fail; put them back", "keys", strings.Join(shared, ", "))
	}
	restart = slices.DeleteFunc(restart, nodefile.Shared)
	if len(restart) > 0 {
		s.log.Warn("configuration changes that take a restart", "keys", strings.Join(restart, ", "))
	}
	s.running.Log.Level, s.running.API.Cert, s.running.API.Key = next.Log.Level, next.API.Cert, next.API.Key
	s.running.Limits, s.running.Cluster.Moved = next.Limits, next.Cluster.Moved
	return applied
}

// machine returns o.Machine with the shares that the flags name.
func (o *Options) machine() *sysapi.Machine {
	m := o.Machine
	m.ShareCommands = len(o.ShareCommands)
	for _, path := range o.Shares {
		if abs, err := filepath.Abs(path); err == nil {
			path = abs
		}
		if !slices.Contains(m.ShareFiles, path) {
			m.ShareFiles = append(m.ShareFiles, path)
		}
	}
	return &m
}

// podRemovalDelay covers the three probes, five seconds apart, after which a Service drops a pod that keeps running.
const podRemovalDelay = 17 * time.Second
