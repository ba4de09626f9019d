package nodefile

import (
	"fmt"
	"net"
)

// APIAddress returns the address at which services reach the API. An unspecified host such as 0.0.0.0
// cannot be dialled, so the host of cluster.advertise replaces it.
func (f *File) APIAddress() string {
	host, port, _ := net.SplitHostPort(f.API.Advertise)
	known, _, err := net.SplitHostPort(f.Cluster.Advertise)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(known, port)
	}
	return f.API.Advertise
}

// ListenAt overrides api.listen, and also api.advertise unless the file sets that key.
func (f *File) ListenAt(listen string) error {
	if f.API.TLS == "" && !f.TLSFiles() && !loopback(listen) {
		return fmt.Errorf("beyond the loopback interface, tokens and values would travel in clear: add `tls: internal` under api in %s", f.Path)
	}
	if _, given := f.Given("api.advertise"); !given {
		f.API.Advertise = listen
	}
	f.API.Listen = listen
	return nil
}

// ListenForBrowsersAt replaces browser.listen.
func (f *File) ListenForBrowsersAt(listen string) error {
	if _, port := split(listen); port == "" {
		return fmt.Errorf("want HOST:PORT, such as 127.0.0.1:8203")
	}
	if f.browserInClear(listen) {
		return fmt.Errorf("%s, in %s", browserNeedsTLS, f.Path)
	}
	f.Browser.Listen = listen
	return nil
}
