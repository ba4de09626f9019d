package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem/recovery"
)

// foundingFormat is the format version of founding.json: one JSON object with exactly the fields
// of [foundingSpec].
const foundingFormat = 1

// maxFoundingBytes bounds founding.json.
const maxFoundingBytes = 1 << 20

// foundingSpec is the content of founding.json. `node init` writes it, and the first start copies it
// into the directory. It holds no secret, only the hashes of bearer tokens and shares.
type foundingSpec struct {
	Format     int                `json:"format"`
	Cluster    directory.ID       `json:"cluster"`
	Shards     int                `json:"shards"`
	Settings   directory.Settings `json:"settings"`
	Schema     []directory.Field  `json:"schema"`
	Principals []initialPrincipal `json:"principals"`
	Recovery   recovery.Public    `json:"recovery"`
}

// initialPrincipal is one of the principals that a cluster is founded with.
type initialPrincipal struct {
	Name      string           `json:"name"`
	TokenHash directory.Digest `json:"token_hash"` // SHA-256
	Grant     directory.Grant  `json:"grant"`
}

func (f *foundingSpec) encode() ([]byte, error) {
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("write founding.json: %w", err)
	}
	if data = append(data, '\n'); len(data) > maxFoundingBytes {
		return nil, fmt.Errorf("write founding.json: %w", cloakroom.ErrTooLarge)
	}
	return data, nil
}

func decodeFounding(data []byte) (*foundingSpec, error) {
	// A newer program may have written members that this one does not know, so the level is read first.
	var head struct{ Settings struct{ Level uint32 } }
	if json.Unmarshal(data, &head) == nil && head.Settings.Level > directory.Level {
		return nil, fmt.Errorf("read founding.json: the cluster was created at level %d, and this program is too old, "+
			"because it knows no level above %d: install the program that ran `node init`", head.Settings.Level, directory.Level)
	}
	f := new(foundingSpec)
	read := json.NewDecoder(bytes.NewReader(data))
	read.DisallowUnknownFields()
	if len(data) > maxFoundingBytes || read.Decode(f) != nil || read.More() {
		return nil, fmt.Errorf("read founding.json: %w", cloakroom.ErrMalformed)
	}
	if f.Format != foundingFormat {
		return nil, fmt.Errorf("read founding.json: format %d is not known to this version: want %d", f.Format, foundingFormat)
	}
	if err := f.check(); err != nil {
		return nil, fmt.Errorf("read founding.json: %w", err)
	}
	return f, nil
}

// commands returns the commands that follow the directory's Init command. credential derives a
// principal's credential from its token hash.
func (f *foundingSpec) commands(keyringHash [32]byte, credential func(tokenHash [32]byte) directory.Digest) []directory.Command {
	list := []directory.Command{
		{SetKeyring: &directory.SetKeyring{Version: 1, Hash: keyringHash}},
		{SetRecovery: seal.DirectoryRecovery(&f.Recovery)},
		{SetSchema: &directory.SetSchema{Fields: f.Schema}},
	}
	for _, p := range f.Principals {
		list = append(list, directory.Command{PutPrincipal: &directory.Principal{
			Name: p.Name, Credential: credential(p.TokenHash), Grant: p.Grant,
		}})
	}
	return list
}

// check reports every fault of f.
func (f *foundingSpec) check() error {
	return errors.Join(f.Recovery.Check(), f.checkDirectory())
}

// checkDirectory applies f to a directory in memory, so that a command that would fail at the first
// start fails now.
func (f *foundingSpec) checkDirectory() error {
	var faults []error
	if f.Shards < 1 || f.Shards > cloakroom.MaxShards {
		return errors.Join(append(faults, fmt.Errorf("cluster.shards is %d: want 1 to %d", f.Shards, cloakroom.MaxShards))...)
	}
	machine, index := directory.New(), uint64(0)
	try := func(cmd *directory.Command) error {
		data, err := cmd.Append(nil)
		if err != nil {
			return err
		}
		index++
		result := machine.Apply(index, data)
		return result.Err()
	}
	if err := try(f.trialInit()); err != nil {
		return errors.Join(append(faults, err)...)
	}
	// The hash stands in for its HMAC: only uniqueness matters here.
	for _, cmd := range f.commands([32]byte{1}, func(h [32]byte) directory.Digest { return h }) {
		if cmd.SetRecovery == nil { // f.check validates the share data, and dryRun calls this before there is any
			faults = append(faults, try(&cmd))
		}
	}
	return errors.Join(faults...)
}

// trialInit returns an Init command with the settings of f and a placeholder node.
func (f *foundingSpec) trialInit() *directory.Command {
	incarnation := strings.Repeat("1", 32)
	group := func(number int) directory.GroupInfo {
		return directory.GroupInfo{Generation: 1, Replicas: []directory.ReplicaInfo{{
			ID: fmt.Sprintf("r%d", number), Node: "n", Incarnation: incarnation, Address: fmt.Sprintf("r%d", number), State: directory.Voter,
		}}}
	}
	init := &directory.Init{
		ClusterID: f.Cluster, Settings: f.Settings,
		Nodes: []directory.NodeInfo{{Name: "n", Incarnation: incarnation}}, Directory: group(0),
	}
	for i := range f.Shards {
		init.Shards = append(init.Shards, directory.ShardInfo{ID: cloakroom.ShardID(i), GroupInfo: group(i + 1)})
	}
	return &directory.Command{Init: init}
}
