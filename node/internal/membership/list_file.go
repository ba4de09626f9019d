package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/securemem/keyring"
)

// file is the content of members.json, format 1: one JSON object. It is a copy in clear of the
// directory's nodes. It tells a node which nodes to ask for the keys, and which may have them, before the
// directory is up.
//
// mac is the [keyring.Keyring.MembersMAC] of the other fields, so the list cannot be forged without the
// keys. Until a node has the keys to verify it, the node uses the list only to find and recognise its peers.
type file struct {
	Format  int                  `json:"format"`
	Cluster directory.ID         `json:"cluster"`
	Epoch   uint64               `json:"epoch"` // epoch of the directory's view that Nodes came from
	Window  uint32               `json:"handover_s"`
	Nodes   []directory.NodeInfo `json:"nodes"` // sorted by name
	MAC     directory.Digest     `json:"mac"`

	verified bool // MAC has been verified
}

const (
	membersFormat = 1
	// maxMembersBytes bounds members.json.
	maxMembersBytes = 1 << 20
)

func (m *file) node(name string) (directory.NodeInfo, bool) {
	at := slices.IndexFunc(m.Nodes, func(info directory.NodeInfo) bool { return info.Name == name })
	if at < 0 {
		return directory.NodeInfo{}, false
	}
	return m.Nodes[at], true
}

// mac returns the MAC of all fields but MAC.
func (m *file) mac(ring *keyring.Keyring) (mac directory.Digest, err error) {
	bare := *m
	bare.MAC = directory.Digest{}
	body, err := json.Marshal(&bare)
	if err == nil {
		ring.MembersMAC((*[32]byte)(&mac), body)
	}
	return mac, err
}

func parseMembers(data []byte) (*file, error) {
	m := new(file)
	if len(data) > maxMembersBytes || json.Unmarshal(data, m) != nil {
		return nil, errors.New("members.json: not what this version writes")
	}
	if m.Format != membersFormat || len(m.Nodes) > directory.MaxNodes+directory.MaxRemoved {
		return nil, fmt.Errorf("members.json: format %d is not known to this version, or too many nodes", m.Format)
	}
	return m, nil
}
