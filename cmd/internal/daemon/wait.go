package daemon

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// awaitFolder blocks, with --wait, until `node init` or `node join` has prepared the node's folder or
// ctx ends. It never founds a cluster, because an empty volume may have replaced a member's volume.
func (s *server) awaitFolder(ctx context.Context, cfg *node.Config) error {
	if !s.flags.wait {
		return nil
	}
	lacking, err := node.CheckFolder(cfg.Folder, cfg.Name)
	if lacking == nil || err != nil || len(cfg.JoinToken) > 0 {
		return nil // node.Open continues, or reports the error
	}
	// Report errors that would stop the node later, before an operator founds a cluster here.
	if err := checkWritableFolder(cfg.Folder); err != nil {
		return cli.UsageError(err)
	}
	if err := cfg.Memory.CheckLock(); err != nil {
		return fmt.Errorf("%w; on a machine without swap, memory.lock can be off", err)
	}
	stop, err := s.answerProbes()
	if err != nil {
		return err
	}
	defer stop()
	defer InBackground(ctx, func(ctx context.Context) {
		s.notifyLoop(ctx, func() string { return "Empty: " + failure.NoNodeYet })
	})()
	s.log.Warn(failure.NoNodeYet, "node", cfg.Name, "because", lacking)
	for {
		if done, err := node.Prepared(cfg.Folder, cfg.Name); done || err != nil {
			return err
		}
		if wait.For(ctx, 200*time.Millisecond) != nil {
			return nil
		}
	}
}

// answerProbes serves the operator port while the node does not exist yet, so that a
// supervisor leaves the process alive. The node has no key yet, so TLS uses a temporary one.
func (s *server) answerProbes() (stop func(), err error) {
	secure, err := SelfSigned("cloakroom", "localhost:0")
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(secure.Certificates[0].Certificate[0])
	if err != nil {
		return nil, err
	}
	listeners, err := openListeners(s.file)
	if err != nil {
		return nil, err
	}
	listeners.api.Close() // refuse connections, so that callers try another node
	fingerprints, local := s.newFingerprintFile(), map[string]connect.Identity{}
	for _, addr := range ownAddresses(s.file.Operator.Listen, "") {
		local[addr] = connect.Identity{Node: client.Fingerprint(leaf)}
	}
	_ = connect.WriteKnown(fingerprints.path, local, 0o644) // there may be no runtime folder
	server := &http.Server{
		Handler: http.HandlerFunc(s.answerProbe), TLSConfig: secure, Protocols: new(http.Protocols),
		ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second, MaxHeaderBytes: 8 << 10,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	server.Protocols.SetHTTP1(true)
	server.SetKeepAlivesEnabled(false) // prevents request smuggling through an ambiguous length
	done := make(chan struct{})
	go func() { // ends with stop
		defer close(done)
		if s.file.OperatorSocket() != "" {
			server.Serve(listeners.operator)
		} else {
			server.ServeTLS(listeners.operator, "", "")
		}
	}()
	return func() {
		server.Close() // the supervisor repeats an interrupted probe
		<-done
		_ = os.Remove(fingerprints.path)
	}, nil
}

func (s *server) answerProbe(w http.ResponseWriter, r *http.Request) {
	var body any
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/livez":
		body = map[string]bool{"live": true}
	case "/v1/sys/status":
		body = sysapi.Public{Version: node.Version(), Node: s.file.Node.Name, Stage: node.Joining.String(), Sealed: true, Empty: true}
	default:
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusServiceUnavailable)
		body = map[string]any{"type": problem.TypePrefix + "starting", "title": "starting", "status": http.StatusServiceUnavailable, "detail": failure.NoNodeYet}
	}
	json.NewEncoder(w).Encode(body) // the caller has left
}
