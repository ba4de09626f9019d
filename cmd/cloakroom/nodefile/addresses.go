package nodefile

import (
	"strings"

	"cloakroom"
)

// addresses reads addresses that can be dialled, by node.
func addresses(into *map[string]string) value {
	return bind(into, "one text with NAME=HOST:PORT for each node, separated by spaces or commas", func(text string) (map[string]string, error) {
		all := map[string]string{}
		for pair := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
			node, address, _ := strings.Cut(pair, "=")
			host, port := split(address)
			if !cloakroom.ValidName(node) || all[node] != "" || !validHostPort(address) || host == "" || isEverywhere(host) || port == "0" {
				return nil, errWant
			}
			all[node] = address
		}
		return all, nil
	})
}
