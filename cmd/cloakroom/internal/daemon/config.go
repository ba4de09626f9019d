package daemon

import (
	"cloakroom/node"
)

// config builds the node's configuration from the file and the flags.
func (s *server) config() (node.Config, error) {
	f := s.file
	cfg := node.Config{
		Name: f.Node.Name, Folder: f.Node.Data, Logger: s.log, KeepDumpable: s.env.KeepDumpable,
		Network: &node.Network{Listen: f.Cluster.Listen, Advertise: f.Cluster.Advertise, Zone: f.Node.Zone, API: f.APIAddress()},
		OwnTLS:  f.API.TLS == "internal", APINames: f.API.Names, Moved: f.Cluster.Moved, Linger: f.API.Linger,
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
	cfg.ShareFiles, cfg.SecretFiles = s.flags.shares, []string{f.API.Key, f.Browser.Key, s.flags.joinToken}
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
		s.log.Info("memory for records follows from what there is", "records_mib", budget.Records>>20, "of_mib", budget.Total>>20, "control_group", budget.Bounded)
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
	return cfg, cfg.RecordIn(f.Audit.File, f.Audit.OnFailure)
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
