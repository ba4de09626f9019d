package nodefile

import (
	"cmp"
	"fmt"
	"net"
	"slices"
)

// APIAddress returns the address at which services reach the API. An unspecified host such as 0.0.0.0
// cannot be dialled, so the host that the other nodes dial replaces it.
func (f *File) APIAddress() string {
	host, port, _ := net.SplitHostPort(f.API.Advertise)
	known, _, err := net.SplitHostPort(f.ClusterAddress())
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort(known, port)
	}
	return f.API.Advertise
}

// ClusterAddress returns the address at which the other nodes reach this one.
func (f *File) ClusterAddress() string { return cmp.Or(f.Cluster.Advertise, f.Cluster.Listen) }

// CertificateHosts returns api.names, and the hosts of the listeners for callers. Some may be empty or repeated.
func (f *File) CertificateHosts() []string {
	hosts := slices.Clone(f.API.Names)
	for _, listen := range []string{f.API.Listen, f.Browser.Listen, f.Operator.Listen} {
		if host, _ := split(listen); socketOf(listen) == "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// JoinNames returns cluster.join, or its default.
func (f *File) JoinNames() (names []string) {
	if f.Cluster.Join != "" {
		return []string{f.Cluster.Join}
	}
	_, port := split(f.ClusterAddress())
	for _, host := range f.API.Names {
		if net.ParseIP(host) == nil {
			names = append(names, net.JoinHostPort(host, port))
		}
	}
	return names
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
