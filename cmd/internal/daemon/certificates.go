package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/wait"
)

const (
	// certCheckInterval is how often a node checks whether its certificate files have changed.
	certCheckInterval = time.Second
	// maxCertFailures is the number of checks for which new files may fail to load before an error is
	// logged. A short mismatch is normal, because key and certificate are replaced one after the other.
	maxCertFailures = 30
)

const msgCertificateKept = "certificate not taken over: the previous one stays in use"

// certReloader holds the operator's own certificate for the API or browser port, and reloads it
// from its files. Only get is safe for concurrent use.
type certReloader struct {
	setting   string // the configuration key that names the files; "" means api.tls
	cert, key string
	now       atomic.Pointer[tls.Certificate]

	loaded, seen fileVersions // the files in use, and the files at the last check
	failures     int          // failed attempts to load the seen files
}

// fileVersions identifies the contents of the certificate and key files, following symbolic links.
// A missing file is nil.
type fileVersions [2]os.FileInfo

func (v fileVersions) equal(other fileVersions) bool {
	return slices.EqualFunc(v[:], other[:], func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == b
		}
		return os.SameFile(a, b) && (!a.Mode().IsRegular() || a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()))
	})
}

func (c *certReloader) versions() (v fileVersions) {
	for i, path := range []string{c.cert, c.key} {
		v[i], _ = os.Stat(path) // load reports the error
	}
	return v
}

func (c *certReloader) load() error {
	c.loaded = c.versions()
	pair, err := tls.LoadX509KeyPair(c.cert, c.key)
	if err != nil {
		return fmt.Errorf("read %s: %w", cmp.Or(c.setting, "api.tls"), err)
	}
	c.now.Store(&pair)
	return nil
}

// check returns an error if the leaf certificate is expired or not yet valid. An expired issuer
// only causes a warning, because clients may know another path to a root.
func (c *certReloader) check() error {
	if text := dates.Invalid(c.now.Load().Leaf, time.Now()); text != "" {
		return fmt.Errorf("the certificate in %s %s", c.cert, text)
	}
	return nil
}

// loadAndCheck reads the files, and checks the dates of the certificate.
func (c *certReloader) loadAndCheck() error {
	if err := c.load(); err != nil {
		return err
	}
	return c.check()
}

// expiryWarning names the certificate of the chain that expires soon, or returns "".
func (c *certReloader) expiryWarning() string {
	if text := dates.ChainEnding(c.now.Load().Certificate, time.Now()); text != "" {
		return "in " + c.cert + ", " + text
	}
	return ""
}

// replace reads the files again. It keeps the current certificate unless the new one is valid.
func (c *certReloader) replace(log *slog.Logger) (changed bool, err error) {
	fresh := &certReloader{setting: c.setting, cert: c.cert, key: c.key}
	if err := fresh.load(); err != nil {
		return false, err
	}
	if err := fresh.check(); err != nil {
		return false, err
	}
	c.loaded = fresh.loaded
	before := c.now.Swap(fresh.now.Load())
	if text := c.expiryWarning(); text != "" {
		log.Warn("a certificate needs attention", "reason", text)
	}
	return !slices.EqualFunc(before.Certificate, c.now.Load().Certificate, slices.Equal), nil
}

// reloadIfChanged loads files that were renewed in place. It waits until two checks in a row see
// the same files, because a half-written chain would load without error.
func (c *certReloader) reloadIfChanged(log *slog.Logger) {
	if now := c.versions(); !now.equal(c.seen) {
		c.seen, c.failures = now, 0
		return
	} else if now.equal(c.loaded) {
		return
	}
	if changed, err := c.replace(log); changed {
		log.Info("the API uses a renewed certificate", "file", c.cert, "expires", dates.Stamp(c.now.Load().Leaf.NotAfter))
	} else if err != nil {
		c.failures++
		if c.failures == maxCertFailures {
			log.Error(msgCertificateKept, "error", err)
		}
	}
}

func (c *certReloader) get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.now.Load(), nil }

// config returns a configuration that always presents the newest certificate, or nil if c is nil.
func (c *certReloader) config() *tls.Config {
	if c == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get}
}

// WatchCertificate returns a configuration that presents the certificate in two files, and reloads them until stop is
// called. setting is the configuration key that names the files.
func WatchCertificate(log *slog.Logger, setting, cert, key string) (_ *tls.Config, stop func(), _ error) {
	c := &certReloader{setting: setting, cert: cert, key: key}
	if err := c.loadAndCheck(); err != nil {
		return nil, nil, err
	}
	return c.config(), InBackground(context.Background(), func(ctx context.Context) {
		wait.Every(ctx, certCheckInterval, func() { c.reloadIfChanged(log) })
	}), nil
}
