package main

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/internal/dates"
)

const (
	// certificatesEvery is how often a node checks whether the files of api.tls have changed.
	certificatesEvery = time.Second
	// mismatchLooks is for how many checks new files may be unusable without a complaint.
	// Key and certificate are replaced one after the other.
	mismatchLooks = 30
)

const certificateKept = "certificate not taken over: the previous one stays in use"

// certificates are the operator's own, for the API or for browsers. Only get is safe for concurrent use.
type certificates struct {
	setting   string // that names the files; "": api.tls
	cert, key string
	now       atomic.Pointer[tls.Certificate]

	loaded, seen fileVersions // in use, and at the last check
	failures     int          // to load what was seen
}

// fileVersions identifies the contents of both files, behind any links. A missing file is nil.
type fileVersions [2]os.FileInfo

func (v fileVersions) equal(other fileVersions) bool {
	return slices.EqualFunc(v[:], other[:], func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == b
		}
		return os.SameFile(a, b) && (!a.Mode().IsRegular() || a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()))
	})
}

func (c *certificates) versions() (v fileVersions) {
	for i, path := range []string{c.cert, c.key} {
		v[i], _ = os.Stat(path) // load reports the error
	}
	return v
}

func (c *certificates) load() error {
	c.loaded = c.versions()
	pair, err := tls.LoadX509KeyPair(c.cert, c.key)
	if err != nil {
		return fmt.Errorf("read %s: %w", cmp.Or(c.setting, "api.tls"), err)
	}
	c.now.Store(&pair)
	return nil
}

// check returns why clients won't accept the certificate, nil if the time is right. An expired
// issuer only causes a warning, because clients may know another path to a root.
func (c *certificates) check() error {
	if text := dates.Invalid(c.now.Load().Leaf, time.Now()); text != "" {
		return fmt.Errorf("the certificate in %s %s", c.cert, text)
	}
	return nil
}

// usable reads the files, and checks the certificate.
func (c *certificates) usable() error {
	if err := c.load(); err != nil {
		return err
	}
	return c.check()
}

// ending says which certificate of the chain ends soon, "" if none does.
func (c *certificates) ending() string {
	if text := dates.ChainEnding(c.now.Load().Certificate, time.Now()); text != "" {
		return "in " + c.cert + ", " + text
	}
	return ""
}

// replace reads the files again, and keeps the present certificate unless the new one is valid.
func (c *certificates) replace(log *slog.Logger) (changed bool, err error) {
	fresh := &certificates{setting: c.setting, cert: c.cert, key: c.key}
	if err := fresh.load(); err != nil {
		return false, err
	}
	if err := fresh.check(); err != nil {
		return false, err
	}
	c.loaded = fresh.loaded
	before := c.now.Swap(fresh.now.Load())
	if text := c.ending(); text != "" {
		log.Warn("a certificate needs attention", "reason", text)
	}
	return !slices.EqualFunc(before.Certificate, c.now.Load().Certificate, slices.Equal), nil
}

// follow takes over files that were renewed in place. They must be the same at two checks,
// because a chain that is half written is valid too.
func (c *certificates) follow(log *slog.Logger) {
	if now := c.versions(); !now.equal(c.seen) {
		c.seen, c.failures = now, 0
		return
	} else if now.equal(c.loaded) {
		return
	}
	if changed, err := c.replace(log); changed {
		log.Info("the API uses a renewed certificate", "file", c.cert, "expires", dates.Stamp(c.now.Load().Leaf.NotAfter))
	} else if err != nil {
		if c.failures++; c.failures == mismatchLooks {
			log.Error(certificateKept, "error", err)
		}
	}
}

func (c *certificates) get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.now.Load(), nil }

// config returns a configuration that always presents the newest certificate, or nil if c is nil.
func (c *certificates) config() *tls.Config {
	if c == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get}
}
