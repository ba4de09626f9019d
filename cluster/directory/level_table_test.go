package directory

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cloakroom/cluster/command"
)

// releasedLevel is the highest level that a release has. Its members never change.
const releasedLevel = 3

func TestEveryMemberOfACommandHasALevel(t *testing.T) {
	var released []string
	seen := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] {
			return
		}
		seen[typ] = true
		for member := range typ.Fields() {
			level, listed := memberLevel(typ.Name(), member.Name)
			if !listed {
				t.Errorf("%s.%s is missing from memberLevels", typ.Name(), member.Name)
			}
			if level <= releasedLevel {
				released = append(released, fmt.Sprintf("%s.%s %d\n", typ.Name(), member.Name, level))
			}
			visit(member.Type)
		}
	}
	visit(reflect.TypeFor[Command]())
	slices.Sort(released)
	golden(t, "levels.golden", []byte(strings.Join(released, "")))
}

func TestShardsKnowEveryLevel(t *testing.T) {
	if command.LastLevel != Level {
		t.Errorf("shards know level %d, and the directory %d", command.LastLevel, Level)
	}
}

func TestACommandNeedsTheLevelOfItsNewestMember(t *testing.T) {
	for _, test := range []struct {
		cmd  *Command
		want uint32
	}{
		{&Command{NextSealing: &NextSealing{}}, 0},
		{schema(0, text("name")), 0},
		{schema(0, text("name"), Field{Name: "note", Type: Text, Lines: true}), 1},
		{budgeted("reader", Resolve, DefaultBudgets()...), 1},
		{&Command{SetFlags: &SetFlags{}}, 1},
	} {
		if got := test.cmd.needsLevel(); got != test.want {
			t.Errorf("%+v: got level %d, want %d", test.cmd, got, test.want)
		}
	}
}

// A replica must stop at an unknown command. If it skipped the command, its state would differ from the others'.
func TestUnknownCommandsStopAReplicaFromLevel2On(t *testing.T) {
	for text, unknown := range map[string]bool{
		"\x01" + `{"rotate_keys":{}}`:                                            true,
		"\x01" + `{"put_domain":{"name":"a","parent":"b"}}`:                      true,
		"\x02\x00\x00\x00\x00\x00\x00\x00\x00" + `{"actor":"a"}`:                 true,
		"\x03" + `{"next_sealing":{}}`:                                           true,
		"\x01" + fmt.Sprintf(`{"raise_level":{"level":%d,"lives":[]}}`, Level+1): true,
		"\x01" + `{"put_domain":{"name":"\ufffd"}}`:                              false, // invalid UTF-8 from a user
		"\x01" + `{"next_sealing":{}}`:                                           false,
	} {
		l := newFeeder(t)
		for level := range uint32(Level + 1) {
			l.do(&Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: l.Load().ActiveIncarnations()}})
			l.index++
			_, err := l.ApplyKnown(l.index, []byte(text))
			if want := unknown && level >= 2; (err != nil) != want {
				t.Errorf("%q at level %d: got %v, want an error: %t", text, level, err, want)
			}
		}
	}
}
