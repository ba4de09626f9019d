package nodefile

import "net"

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
