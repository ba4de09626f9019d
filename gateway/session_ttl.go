package gateway

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"cloakroom/internal/wholefile"
)

// sessionsFile is the content of sessions.json. It keeps the sessions ended that a shorter session_ttl has ended, when
// the setting grows again. It has no secret.
type sessionsFile struct {
	Format       int   `json:"format"`                  // 1
	TTL          int64 `json:"ttl"`                     // session_ttl at the last `gateway init`, in seconds
	StartedAfter int64 `json:"started_after,omitempty"` // a session that began earlier has ended; in Unix seconds
}

func (c *Config) sessionsPath() string { return filepath.Join(c.Data, "sessions.json") }

// readSessionsFile returns the zero value for a folder that 0.11.0 has made.
func (c *Config) readSessionsFile() (file sessionsFile, _ error) {
	text, err := os.ReadFile(c.sessionsPath())
	if errors.Is(err, fs.ErrNotExist) {
		return file, nil
	}
	if err != nil {
		return file, fmt.Errorf("read the last session_ttl: %w", err)
	}
	if json.Unmarshal(text, &file) != nil || file.Format != 1 || file.TTL <= 0 {
		return file, fmt.Errorf("%s is damaged, or of a later version: delete it, and run `cloakroom gateway init`", c.sessionsPath())
	}
	return file, nil
}

// SaveSessionTTL records a changed session_ttl. If it has grown, it also records which sessions have ended by now.
// It reports whether the setting has shrunk.
func (c *Config) SaveSessionTTL(now time.Time) (shorter bool, _ error) {
	file, err := c.readSessionsFile()
	ttl := int64(c.sessionTTL / time.Second)
	if err != nil || file.TTL == ttl {
		return false, err
	}
	shorter = ttl < file.TTL
	if file.TTL != 0 && ttl > file.TTL {
		file.StartedAfter = max(file.StartedAfter, now.Unix()-file.TTL)
	}
	file.Format = 1
	file.TTL = ttl
	text, err := json.Marshal(file)
	if err != nil {
		return false, fmt.Errorf("encode session_ttl: %w", err)
	}
	return shorter, wholefile.Replace(c.sessionsPath(), 0o644, text)
}

// hasExpired reports whether the present session_ttl, or a shorter one before it, has ended a session.
func (s *Server) hasExpired(session *session) bool {
	return session.Started <= s.startedAfter || s.now().Sub(time.Unix(session.Started, 0)) >= s.cfg.sessionTTL
}
