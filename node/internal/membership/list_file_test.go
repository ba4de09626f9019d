package membership

import (
	"bytes"
	"encoding/json"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/golden"
)

func TestTheMembersFileMatchesItsGoldenFile(t *testing.T) {
	const path = "testdata/members-1.golden"
	got, err := sampleFile()
	if err != nil {
		t.Fatal(err)
	}
	got = append(got, '\n')
	golden.Check(t, path, got)
	if again, err := reencode(got); err != nil || !bytes.Equal(append(again, '\n'), got) {
		t.Errorf("read as %s, %v", again, err)
	}
}

func FuzzReadMembers(f *testing.F) {
	sample, err := sampleFile()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sample)
	f.Fuzz(func(t *testing.T, data []byte) {
		once, err := reencode(data)
		if err != nil {
			return
		}
		if twice, err := reencode(once); err != nil || !bytes.Equal(once, twice) {
			t.Errorf("%s became %s, %v", once, twice, err)
		}
	})
}

// reencode reads members.json and writes it again.
func reencode(data []byte) ([]byte, error) {
	m, err := parseMembers(data)
	if err != nil {
		return nil, err
	}
	return json.Marshal(m)
}

// sampleFile is a members.json.
func sampleFile() ([]byte, error) {
	return json.Marshal(&file{Format: membersFormat, Cluster: directory.ID{0xc1}, Epoch: 7, Window: 600, MAC: directory.Digest{0xaa},
		Nodes: []directory.NodeInfo{
			{Name: "n1", Incarnation: "00112233445566778899aabbccddeeff", Address: "a:1", Zone: "z", API: "a:2", Key: directory.Digest{1}, Boot: 3},
			{Name: "n2", Address: "b:1", Key: directory.Digest{2}, State: directory.Pending},
		}})
}
