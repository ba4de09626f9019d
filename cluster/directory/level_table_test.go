package directory

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cloakroom/internal/actions"
	"cloakroom/internal/feature"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/test/golden"
)

// releasedLevel is the highest level that a release has. After a release, raise it and run the tests with -update.
const releasedLevel = 10

// useNextLevel is the advice for anything new.
var useNextLevel = fmt.Sprintf("give it level %d, and set feature.Newest to that", releasedLevel+1)

// releasedNames translates Go names that have changed into those that the golden files list.
var releasedNames = strings.NewReplacer("Debit", "Claim", "LinkKind Secondary", "LinkKind Alias")

// frozen compares the levels of names with a golden file that lists those of the released levels.
// With -update it adds only the levels that were released since the file was written.
func frozen(t *testing.T, file string, levels map[string]uint32) {
	t.Helper()
	path := filepath.Join("testdata", file)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, body, _ := strings.Cut(string(data), "\n")
	upTo, err := strconv.Atoi(strings.TrimPrefix(head, "released "))
	if err != nil || upTo != releasedLevel && !*golden.Update {
		t.Fatalf("%s begins with %q, and level %d is released: run this test with -update", file, head, releasedLevel)
	}
	want := slices.Collect(strings.Lines(body))
	byReleasedName := map[string]int{}
	for name, level := range levels {
		byReleasedName[releasedNames.Replace(name)] = int(level)
	}
	var got []string
	for _, name := range slices.Sorted(maps.Keys(byReleasedName)) {
		level := byReleasedName[name]
		line := fmt.Sprintf("%s %d\n", name, level)
		switch {
		case level > Level:
			t.Errorf("%s has level %d, which this program lacks: raise feature.Newest", name, level)
		case level <= upTo && !slices.Contains(want, line):
			t.Errorf("%s is not part of the released level %d, and older nodes would disagree: %s", name, level, useNextLevel)
		case level <= releasedLevel:
			got = append(got, line)
		}
	}
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("%s: %q is released: keep its name and level", file, strings.TrimSpace(line))
		}
	}
	if *golden.Update && !t.Failed() {
		golden.Check(t, "testdata/"+file, fmt.Appendf(nil, "released %d\n%s", releasedLevel, strings.Join(got, "")))
	}
}

// commandMembers returns the type of every member that a command can hold, by "Type.Member".
func commandMembers() map[string]reflect.Type {
	members := map[string]reflect.Type{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		if typ = elementOf(typ); typ.Kind() != reflect.Struct {
			return
		}
		for member := range typ.Fields() {
			if name := typ.Name() + "." + member.Name; members[name] == nil {
				members[name] = member.Type
				visit(member.Type)
			}
		}
	}
	visit(reflect.TypeFor[Command]())
	return members
}

func elementOf(typ reflect.Type) reflect.Type {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
		typ = typ.Elem()
	}
	return typ
}

func memberLevel(name string) (level uint32, listed bool) {
	typ, member, _ := strings.Cut(name, ".")
	return memberLevels[typ].find(member)
}

func TestEveryMemberOfACommandHasALevel(t *testing.T) {
	levels := map[string]uint32{}
	for name := range commandMembers() {
		if level, listed := memberLevel(name); listed {
			levels[name] = level
		} else {
			t.Errorf("%s is missing from memberLevels: %s", name, useNextLevel)
		}
	}
	frozen(t, "levels.golden", levels)
}

// featureLevels returns the level that adds each feature.
func featureLevels(t *testing.T) map[string]uint32 {
	levels := map[string]uint32{}
	for method := range reflect.TypeFor[feature.Level]().Methods() {
		if method.Name == "Supported" { // no feature: it rises with the floor
			continue
		}
		has := method.Func.Interface().(func(feature.Level) bool)
		first := feature.Level(0)
		for first <= Level && !has(first) {
			first++
		}
		for level := first; level <= Level; level++ {
			if !has(level) {
				t.Errorf("level %d has lost the feature %s", level, method.Name)
			}
		}
		levels[method.Name] = uint32(first)
	}
	return levels
}

func TestReleasedFeaturesKeepTheirLevels(t *testing.T) {
	frozen(t, "features.golden", featureLevels(t))
}

func TestACommandNeedsTheLevelOfItsNewestMember(t *testing.T) {
	for _, test := range []struct {
		cmd  *Command
		want uint32
	}{
		{&Command{NextSealing: &NextSealing{}}, 0},
		{schema(0, text("name")), 0},
		{schema(0, text("name"), Field{Name: "note", Type: fieldtype.Text, Lines: true}), 1},
		{budgeted("reader", actions.Resolve, DefaultBudgets()...), 1},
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
