package entry

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"cloakroom/cluster/directory"
)

// roster is what a node's folder keeps of the directory in clear: who the
// nodes are, so that it knows whom to ask, and whom it may give the keys to,
// before the directory itself is there again. members.json, format 1: one JSON
// object.
//
// mac is HMAC-SHA-256 under the source key of the rest: what a node decides by
// it nobody can write who does not have the keys. Until it has them itself it
// decides nothing by it but whom to ask.
type roster struct {
	Format  int                  `json:"format"`
	Cluster directory.ID         `json:"cluster"`
	Epoch   uint64               `json:"epoch"` // of the directory
	Window  uint32               `json:"handover_s"`
	Nodes   []directory.NodeInfo `json:"nodes"` // by name
	MAC     directory.Digest     `json:"mac"`

	proven bool // mac is right
}

const (
	rosterFormat = 1
	// maxRosterBytes bounds members.json.
	maxRosterBytes = 1 << 20
)

// rosterContext keeps this MAC apart from others under the source key.
const rosterContext = "members"

func (m *roster) node(name string) (directory.NodeInfo, bool) {
	at := slices.IndexFunc(m.Nodes, func(info directory.NodeInfo) bool { return info.Name == name })
	if at < 0 {
		return directory.NodeInfo{}, false
	}
	return m.Nodes[at], true
}

// body is what the MAC covers.
func (m *roster) body() ([]byte, error) {
	bare := *m
	bare.MAC = directory.Digest{}
	return json.Marshal(&bare)
}

func parseRoster(data []byte) (*roster, error) {
	m := new(roster)
	if len(data) > maxRosterBytes || json.Unmarshal(data, m) != nil {
		return nil, errors.New("members.json: not what this version writes")
	}
	if m.Format != rosterFormat || len(m.Nodes) > directory.MaxNodes+directory.MaxRemoved {
		return nil, fmt.Errorf("members.json: format %d is not known to this version, or too many nodes", m.Format)
	}
	return m, nil
}
