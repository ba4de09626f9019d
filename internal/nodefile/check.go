package nodefile

import (
	"net"
	"path/filepath"
	"strings"
)

// check records the required keys that are missing, and the settings that contradict each other.
// It also fills in the defaults that depend on other keys.
func (p *reader) check() {
	f := p.file
	for _, key := range p.order {
		if s := p.settings[key]; s.required && !p.given(key) {
			p.fault(0, key, "is missing: want "+s.value.want)
		}
	}
	if len(p.faults) > 0 && len(f.lines) == 0 {
		return // no key could be read, so further faults would be noise
	}
	p.checkTLS()
	p.checkBrowser()
	p.checkAdvertise()
	p.checkPorts()
	if f.Audit.Keep > 0 && !p.given("audit.max_size") {
		p.fault(p.line("audit.keep"), "audit.keep", "has no effect without audit.max_size")
	}
	if f.Audit.File == "" && f.Node.Data != "" {
		f.Audit.File = filepath.Join(f.Node.Data, "audit.log")
	}
	if f.API.Advertise == "" {
		f.API.Advertise = f.API.Listen
	}
}

func (p *reader) given(key string) bool {
	_, given := p.file.lines[key]
	return given
}

func (p *reader) line(key string) int { return p.file.lines[key] }

func (p *reader) checkTLS() {
	f := p.file
	if (f.API.Cert == "") != (f.API.Key == "") {
		p.fault(p.line("api.tls"), "api.tls", "want both cert and key")
	}
	if len(f.API.Names) > 0 && f.API.TLS == "" {
		p.fault(p.line("api.names"), "api.names", "has no effect without `api.tls: internal`")
	}
	if f.API.TLS == "" && !p.given("api.tls") && !loopback(f.API.Listen) {
		p.fault(p.line("api.listen"), "api.listen",
			"beyond the loopback interface, tokens and values would travel in clear: add `api.tls`, `internal` or a section with cert and key")
	}
	if p.given("api.tls") && f.API.TLS == "" && !p.given("api.tls.cert") && !p.given("api.tls.key") && !p.faulty("api.tls") {
		p.fault(p.line("api.tls"), "api.tls", "want internal, or a section with cert and key")
	}
}

func (p *reader) checkBrowser() {
	b := &p.file.Browser
	switch {
	case (b.Cert == "") != (b.Key == ""):
		p.fault(max(p.line("browser.tls.cert"), p.line("browser.tls.key")), "browser.tls", "want both cert and key")
	case b.Listen == "" && b.Cert != "" && !p.faulty("browser.listen"):
		p.fault(p.line("browser.tls.cert"), "browser.tls", "has no effect without browser.listen")
	case b.Listen != "" && p.file.browserInClear(b.Listen):
		p.fault(p.line("browser.listen"), "browser.listen", browserNeedsTLS)
	}
}

const browserNeedsTLS = "beyond the loopback interface, grants and values would travel in clear: add `browser.tls`, with cert and key"

func (f *File) browserInClear(listen string) bool {
	return f.Browser.Cert == "" && f.API.TLS == "" && !f.TLSFiles() && !loopback(listen)
}

func (p *reader) faulty(key string) bool {
	for _, fault := range p.faults {
		if fault.Key == key || strings.HasPrefix(fault.Key, key+".") {
			return true
		}
	}
	return false
}

// checkAdvertise checks that the other nodes have an address that they can dial.
func (p *reader) checkAdvertise() {
	f := p.file
	host, port := split(f.Cluster.Advertise)
	switch {
	case f.Cluster.Advertise == "" && listensOnAll(f.Cluster.Listen) && !p.faulty("cluster.advertise"):
		p.fault(p.line("cluster.listen"), "cluster.advertise", "is missing: the other nodes can't dial "+f.Cluster.Listen+"; name the address under which they reach this one")
	case f.Cluster.Advertise != "" && (host == "" || isUnspecified(host) || port == "0"):
		p.fault(p.line("cluster.advertise"), "cluster.advertise", "want an address that other nodes can dial")
	}
}

// checkPorts records the listeners that would use the same port.
func (p *reader) checkPorts() {
	keys := []string{"api.listen", "operator.listen", "cluster.listen", "browser.listen"}
	listen := []string{p.file.API.Listen, p.file.Operator.Listen, p.file.Cluster.Listen, p.file.Browser.Listen}
	for i := range keys {
		for j := range i {
			if clash(listen[i], listen[j]) && !p.faulty(keys[i]) && !p.faulty(keys[j]) {
				p.fault(max(p.line(keys[i]), p.line(keys[j])), keys[i], "takes the same port as "+keys[j])
			}
		}
	}
}

func clash(a, b string) bool {
	hostA, portA := split(a)
	hostB, portB := split(b)
	return portA != "" && portA != "0" && portA == portB && (hostA == hostB || isUnspecified(hostA) || isUnspecified(hostB))
}

func split(listen string) (host, port string) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", ""
	}
	return host, port
}

func loopback(listen string) bool {
	host, _ := split(listen)
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func listensOnAll(listen string) bool {
	host, _ := split(listen)
	return isUnspecified(host)
}

// isUnspecified reports whether host means all addresses of the machine, as 0.0.0.0 does.
func isUnspecified(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}
