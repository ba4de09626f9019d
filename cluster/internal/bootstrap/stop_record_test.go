package bootstrap

import (
	"bytes"
	"reflect"
	"testing"

	"cloakroom/cluster/directory"
)

func TestABackupHasAllOnlyIfEveryReplicaRecordsNoLaterChange(t *testing.T) {
	const saved = 10
	shard := new(directory.ShardInfo)
	shard.Replicas = []directory.ReplicaInfo{{ID: "a", State: directory.Voter}, {ID: "b", State: directory.Leaving}}
	for _, test := range []struct {
		name string
		ends map[string]endPosition
		want bool
	}{
		{"no change", map[string]endPosition{"a": {20, 10}, "b": {15, 9}}, true},
		{"a leaving replica was killed", map[string]endPosition{"a": {20, 10}}, false},
		{"the record of another replica", map[string]endPosition{"a": {20, 10}, "c": {20, 10}}, false},
		{"a change after another has stopped", map[string]endPosition{"a": {20, 16}, "b": {15, 9}}, false},
		{"a change that is not known to be committed", map[string]endPosition{"a": {15, 16}, "b": {15, 9}}, false},
		{"a snapshot without a change", map[string]endPosition{"a": {20, 15}, "b": {15, 9}}, true},
		{"all have the change", map[string]endPosition{"a": {20, 11}, "b": {20, 11}}, false},
	} {
		if got := backupHasAll(directory.New().Load(), shard, test.ends, saved); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

func TestADamagedStopRecordIsEmpty(t *testing.T) {
	record := stopRecord{Format: stopRecordFormat, Replicas: map[string]endPosition{"a": {Applied: 20, Changed: 19}}}
	data := record.encode()
	if got := decodeStopRecord(data); !reflect.DeepEqual(got, record) {
		t.Fatalf("got %+v, want %+v", got, record)
	}
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, data[:i]} {
			if got := decodeStopRecord(damaged); len(got.Replicas) > 0 {
				t.Errorf("%q: got %+v", damaged, got)
			}
		}
	}
}

func FuzzStopRecord(f *testing.F) {
	f.Add((&stopRecord{Format: stopRecordFormat, Replicas: map[string]endPosition{"a": {2, 1}}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if got := decodeStopRecord(data); got.Format != 0 && !bytes.Equal(got.encode(), data) {
			t.Errorf("%q decodes as %+v", data, got)
		}
	})
}
