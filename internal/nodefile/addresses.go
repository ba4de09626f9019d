package nodefile

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"cloakroom"
)

// addresses parses NAME=HOST:PORT pairs into a map. Each address must be one that can be dialled.
func addresses(into *map[string]string) value {
	return bind(into, "one text with NAME=HOST:PORT for each node, separated by spaces or commas", func(text string) (map[string]string, error) {
		all := map[string]string{}
		for pair := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
			node, address, _ := strings.Cut(pair, "=")
			host, port := split(address)
			if !cloakroom.ValidName(node) || all[node] != "" || !validHostPort(address) || host == "" || isUnspecified(host) || port == "0" {
				return nil, errWant
			}
			all[node] = address
		}
		return all, nil
	})
}

// maxHosts limits the additional names in a certificate.
const maxHosts = 32

var hostName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9][a-z0-9_-]{0,62})*$`)

// ValidHost reports whether host is a DNS name in lower case, or an IP address that can be dialled.
func ValidHost(host string) bool {
	return len(host) <= 253 && !isUnspecified(host) && (net.ParseIP(host) != nil || hostName.MatchString(host))
}

// hosts parses the additional DNS names and IP addresses for a certificate.
func hosts(into *[]string) value {
	want := fmt.Sprintf("one text with up to %d DNS names or IP addresses, without ports, separated by spaces or commas", maxHosts)
	return bind(into, want, func(text string) ([]string, error) {
		all := strings.Fields(strings.ToLower(strings.ReplaceAll(text, ",", " ")))
		if len(all) > maxHosts || slices.ContainsFunc(all, func(host string) bool { return !ValidHost(host) }) {
			return nil, errWant
		}
		return all, nil
	})
}
