package workload

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/jwks"
)

const (
	fetchTimeout   = 5 * time.Second
	maxKeySetBytes = 256 << 10
	maxHeaderBytes = 32 << 10
)

// ParseKeys reads a JSON Web Key Set.
func ParseKeys(text []byte) ([]directory.PlatformKey, error) {
	parsed, err := jwks.Parse(text)
	if err != nil {
		return nil, err
	}
	if faultless, err := jwks.ParseStrictly(text); err == nil && len(parsed) > directory.MaxPlatformKeys {
		parsed = faultless
	}
	if len(parsed) > directory.MaxPlatformKeys {
		return nil, fmt.Errorf("it has more than %d keys", directory.MaxPlatformKeys)
	}
	keys := make([]directory.PlatformKey, len(parsed))
	for i, key := range parsed {
		keys[i] = directory.PlatformKey(key)
	}
	return keys, nil
}

// fetchKeys gets the keys from a platform's address. carrier may be nil. The errors do not quote the answer's body.
func fetchKeys(ctx context.Context, p *directory.Platform, carrier cluster.Carrier) ([]directory.PlatformKey, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	text, err := download(ctx, p, carrier)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("no answer within %v", fetchTimeout)
	}
	if err != nil {
		return nil, err
	}
	return ParseKeys(text)
}

func download(ctx context.Context, p *directory.Platform, carrier cluster.Carrier) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.KeysURL, nil)
	if err != nil {
		return nil, err
	}
	transport := newTransport(p.CA, carrier)
	defer transport.CloseIdleConnections()      // also ends a dial that hangs
	answer, err := transport.RoundTrip(request) // unlike a client, it follows no redirect
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	switch status := answer.StatusCode; {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return nil, fmt.Errorf("it answers %d, but must serve anonymous callers", status)
	case status/100 == 3:
		return nil, fmt.Errorf("it answers %d, and nodes follow no redirect", status)
	case status != http.StatusOK:
		return nil, fmt.Errorf("it answers %d", status)
	}
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxKeySetBytes+1))
	if len(text) > maxKeySetBytes {
		return nil, fmt.Errorf("its answer has more than %d KiB", maxKeySetBytes>>10)
	}
	return text, err
}

// newTransport returns a transport for one request. It uses no proxy.
func newTransport(ca string, carrier cluster.Carrier) *http.Transport {
	t := &http.Transport{
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: rootsFor(ca)},
		DisableKeepAlives:      true,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
	if carrier != nil {
		t.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return carrier.Dial(ctx, addr) }
	}
	return t
}
