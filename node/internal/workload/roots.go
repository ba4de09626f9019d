package workload

import (
	"crypto/x509"
	"sync"

	// Its parent package would install the roots for the whole process.
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// rootsFor returns the CAs that verify the address of a platform's keys. ca is that of its entry.
// nil stands for those of the machine.
func rootsFor(ca string) *x509.CertPool {
	if ca == "" {
		return fallbackRoots()
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(ca))
	return pool
}

// fallbackRoots returns Mozilla's roots if the machine has no CAs, as in the container image, and nil otherwise.
// A machine whose CAs cannot be read has some, so its fetches fail with that error.
var fallbackRoots = sync.OnceValue(func() *x509.CertPool {
	pool := x509.NewCertPool()
	machine, err := x509.SystemCertPool()
	if err != nil || !machine.Equal(pool) {
		return nil
	}
	for root := range bundle.Roots() {
		certificate, err := x509.ParseCertificate(root.Certificate)
		if err != nil {
			panic("a built-in root certificate is malformed: " + err.Error())
		}
		pool.AddCertWithConstraint(certificate, root.Constraint)
	}
	return pool
})
