package nodefile

import (
	"fmt"
	"net"
)

// APIAddress returns where services reach the API. Nobody can dial 0.0.0.0, so the host
// that other nodes dial takes its place.
func (f *File) APIAddress() string {
	host, port, _ := net.SplitHostPort(f.API.Advertise)
	known, _, err := net.SplitHostPort(f.Cluster.Advertise)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(known, port)
	}
	return f.API.Advertise
}

// ListenAt replaces api.listen, and api.advertise unless the file names that.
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
