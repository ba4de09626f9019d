package directory

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
)

// carriers has, for each enumerated member, commands that hold a value in it. They are valid if the value is.
var carriers = map[string]func(v *View, value string) []*Command{
	"Debit.Kind": func(_ *View, value string) []*Command {
		put, one := budgeted("writer", actions.Resolve), []Budget{{People: 1, Seconds: 60}}
		put.PutPrincipal.Grant.ChangeBudgets, put.PutPrincipal.Grant.EraseBudgets = one, one
		return []*Command{put, {Debit: &Debit{Principal: "writer", Holder: "h", Seq: 1, Want: Persons{1, 2}, For: 1000, Leader: "l", Kind: BudgetKind(value)}}}
	},
	"Cost.Algorithm": func(_ *View, value string) []*Command {
		return declaring(Field{Type: fieldtype.Text, Protection: Slow, KDF: kdf.Cost{Algorithm: value, MemoryMiB: 16, Passes: 1}})
	},
	"Field.Compare": func(_ *View, value string) []*Command {
		return declaring(Field{Type: fieldtype.Text, Compare: Comparison(value)})
	},
	"Field.Protection": func(_ *View, value string) []*Command {
		return declaring(Field{Type: fieldtype.Text, Protection: Protection(value)})
	},
	"Field.RetentionFrom": func(_ *View, value string) []*Command {
		return declaring(Field{Type: fieldtype.Text, RetentionFrom: RetentionFrom(value)})
	},
	"Field.Search": func(_ *View, value string) []*Command {
		return declaring(Field{Type: fieldtype.Text, Search: SearchKind(value)})
	},
	"Field.Type": func(_ *View, value string) []*Command { return declaring(Field{Type: FieldType(value)}) },
	"Flag.Kind": func(_ *View, value string) (cmds []*Command) {
		for _, f := range []Flag{{}, {Purpose: "mail"}, {First: ID{2}}, {Due: 1}} {
			f.Token, f.Kind = ID{1}, FlagKind(atoi(value))
			cmds = append(cmds, &Command{SetFlags: &SetFlags{Place: []Flag{f}}})
		}
		return cmds
	},
	"Grant.Actions": func(_ *View, value string) []*Command { return []*Command{budgeted("a", actions.Action(value))} },
	"Grant.Form": func(_ *View, value string) []*Command {
		put := budgeted("a", actions.Status)
		put.PutPrincipal.Grant.Form = Form(value)
		return []*Command{put}
	},
	"NodeInfo.State": func(v *View, value string) []*Command {
		n := node("n1", 2)
		n.State = NodeState(value)
		return []*Command{{PutNode: &PutNode{Node: n, Replaces: incarnation("n1", 1), Level: v.Settings.Level}}}
	},
	"ReplicaInfo.State": func(_ *View, value string) []*Command {
		r := preparing("x", "n1", 1)
		r.State = ReplicaState(value)
		return []*Command{{AddReplica: &AddReplica{Group: 1, Replica: r}}}
	},
	"SetReplica.State": func(_ *View, value string) []*Command {
		return []*Command{{SetReplica: &SetReplica{Group: 1, ID: "r1", State: ReplicaState(value)}}}
	},
	"Settings.RecoveryMode": func(v *View, value string) []*Command {
		s := v.Settings
		s.RecoveryMode = value
		return []*Command{{SetSettings: &s}}
	},
	"Settings.Replication": func(v *View, value string) []*Command {
		s := v.Settings
		s.Replication = atoi(value)
		return []*Command{{SetSettings: &s}}
	},
	"StepRotation.To": func(_ *View, value string) []*Command {
		return []*Command{{StepRotation: &StepRotation{To: Phase(value)}}}
	},
}

// unenumerated lists the strings and integers, of levels above 4, whose values the machine does not choose from a list.
var unenumerated = []string{"NoteExpiry.Slots",
	"Flag.By", "JoinToken.Epoch", "Stop.Node", "Stop.Incarnation", "Stop.At",
	"Login.Key", "Login.Person", "Login.Issuer", "Login.Domain", "Login.Shard", "SetLogins.Forget",
	"Loader.Node", "Loader.Folder", "Loader.Complete", "Loader.Failure", "SetLoader.Incarnation", "Loss.From", "Loss.Until",
	"Approval.Seen", "SpendApproval.Hash", "Target.Principal", "Target.Platform", "Target.Logins",
	"Platform.Name", "Platform.Iss", "Platform.KeysURL", "Platform.CA", "PlatformKey.ID", "PlatformKey.PKIX", "PutPlatform.By",
	"Platform.Audience", "Platform.Claim", "PutPlatform.At",
	"RemovePlatform.Name", "RemovePlatform.By", "SetPlatformKeys.Name", "SetPlatformKeys.Was", "Workload.Platform", "Workload.Sub",
	"Flag.Issuer", "BackupStore.Saved", "BackupStore.By", "BackupStore.Failure", "BackupStore.Earlier", "BackupStore.Diverged", "BackupStore.Predecessor",
	"AuditEntry.Seq", "AuditEntry.At", "AuditEntry.Hash", "AuditHead.Chain", "NoteAuditSaved.Node",
	"AuditLoss.Node", "AuditLoss.First", "AuditLoss.Last", "AuditLoss.Hash", "AuditLoss.By", "AuditLoss.At",
	"NoteAuditTime.Epoch", "NoteAuditTime.At", "NoteAuditTime.Until"}

// unknownValue is a value that no member has, as a string or as a number.
const unknownValue = "213"

func declaring(f Field) []*Command {
	f.Name = "a"
	return []*Command{schema(0, f)}
}

func atoi(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// outcome returns what a replica at that level answers to a member's carriers, and the view that it has afterwards.
func outcome(t *testing.T, level uint32, member, value string) string {
	t.Helper()
	l := &feeder{Machine: New(), t: t}
	first := initCommand(1)
	first.Init.Settings.Level = level
	l.want(Done, first)
	var out []any
	for i, cmd := range carriers[member](l.Load(), value) {
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		result, err := l.ApplyKnown(uint64(i+2), data)
		if err != nil {
			t.Fatalf("%s %s stops a replica, and a user may be able to send it: %v", member, value, err)
		}
		if value == string(actions.Rights) && level == 0 {
			result.Detail = "principal: unknown action" // this one refusal names the level
		}
		result.Detail, _, _ = strings.Cut(result.Detail, ` "`) // some refusals quote the value
		out = append(out, result)
	}
	view := *l.Load()
	view.SlotTable = nil // long, and the same everywhere
	text, err := json.Marshal(append(out, &view))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// listedValues returns the level of each value that the tables list for a member.
func listedValues(member string) map[string]uint32 {
	levels := map[string]uint32{}
	switch member {
	case "Field.Type":
		for _, name := range fieldtype.Names() {
			levels[name] = fieldtype.Type(name).Level()
		}
	case "Grant.Actions":
		for _, a := range actions.All() {
			levels[string(a)] = actions.Level(a)
		}
	}
	for level, values := range valueLevels[member] {
		for value := range strings.FieldsSeq(values) {
			levels[value] = uint32(level)
		}
	}
	return levels
}

// source is the code of a package, without its tests.
type source struct {
	text      string
	words     []string                  // the string literals that are short enough to be a value
	constants map[string][]*types.Const // by the name of their type
}

func readSource(t *testing.T, folder string) source {
	t.Helper()
	s, fset := source{constants: map[string][]*types.Const{}}, gotoken.NewFileSet()
	names, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil || len(names) == 0 {
		t.Fatal("no code in", folder, err)
	}
	var files []*ast.File
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(fset, name, text, 0)
		if err != nil {
			t.Fatal(err)
		}
		s.text, files = s.text+string(text), append(files, file)
		for n := range ast.Preorder(file) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == gotoken.STRING {
				if word, _ := strconv.Unquote(literal.Value); word != "" && len(word) <= 24 && !strings.HasPrefix(word, "json:") && utf8.ValidString(word) {
					s.words = append(s.words, word)
				}
			}
		}
	}
	// The imports are missing, but the package's own constants need none.
	pkg, _ := (&types.Config{IgnoreFuncBodies: true, Error: func(error) {}}).Check("", fset, files, nil)
	for _, name := range pkg.Scope().Names() {
		if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok {
			s.constants[c.Type().String()] = append(s.constants[c.Type().String()], c)
		}
	}
	return s
}

// A replica refuses or ignores a value that it does not know, and goes on. So if a newer program
// accepted that value at the same level, the replicas would differ from then on.
func TestEveryValueHasALevel(t *testing.T) {
	packages := map[string]source{}
	var words, numbers []string // the values to try: each word that the code quotes, and each byte
	for _, folder := range []string{".", "../../internal/actions", "../../internal/fieldtype", "../../internal/kdf"} {
		packages[path.Join("cloakroom/cluster/directory", folder)] = readSource(t, folder)
	}
	for _, s := range packages {
		words = append(words, s.words...)
	}
	for n := 1; n <= 255; n++ {
		numbers = append(numbers, strconv.Itoa(n))
	}
	members, all := commandMembers(), map[string]uint32{}
	for member := range carriers {
		typ, listed := elementOf(members[member]), listedValues(member)
		tried := numbers
		if typ.Kind() == reflect.String {
			tried = sortedSet(words)
		}
		refused := outcome(t, Level, member, unknownValue)
		known := slices.DeleteFunc(slices.Clone(tried), func(value string) bool { return outcome(t, Level, member, value) == refused })
		if len(known) == 0 && member != "NodeInfo.State" { // a command can hold only the empty state
			t.Errorf("no value of %s makes a difference: correct its carrier, which gets %s", member, refused)
		}
		for _, c := range packages[typ.PkgPath()].constants[typ.Name()] {
			if value := strings.Trim(c.Val().ExactString(), `"`); value != "" && c.Name() != "FormPresent" { // which is reserved
				known = append(known, value)
			}
		}
		for _, value := range sortedSet(known) {
			if _, ok := listed[value]; !ok {
				t.Errorf("%s %s has no level: list it in valueLevels (a field type or an action in its package's table), %s", member, value, useNextLevel)
			}
		}
		for value, level := range listed {
			all[member+" "+value] = level
		}
	}
	frozen(t, "values.golden", all)
}

func TestEveryEnumeratedMemberIsListed(t *testing.T) {
	constants := readSource(t, ".").constants
	for member, typ := range commandMembers() {
		typ = elementOf(typ)
		level, _ := memberLevel(member)
		hasConstants := typ.PkgPath() == "cloakroom/cluster/directory" && typ != reflect.TypeFor[GroupID]() && constants[typ.Name()] != nil
		mayBeEnumerated := level > 4 && (typ.Kind() == reflect.String || reflect.Zero(typ).CanInt() || reflect.Zero(typ).CanUint())
		listed := len(listedValues(member)) > 0
		switch {
		case listed && carriers[member] == nil:
			t.Errorf("%s is enumerated: add commands that hold it to carriers", member)
		case !listed && (hasConstants || mayBeEnumerated && !slices.Contains(unenumerated, member)):
			t.Errorf("%s: list its values in valueLevels, or the member in unenumerated if it is a name, time or count", member)
		}
	}
}

func TestAValueIsUnknownBelowItsLevel(t *testing.T) {
	for member := range carriers {
		for value, first := range listedValues(member) {
			for level := range min(first, Level+1) {
				if got, want := outcome(t, level, member, value), outcome(t, level, member, unknownValue); got != want {
					t.Errorf("%s %s at level %d:\n got %s\nwant %s", member, value, level, got, want)
				}
			}
		}
	}
}

// Each released value came together with a member, which is refused first. So this test moves all values to the newest level.
func TestTheValueLevelTableAloneMakesAValueUnknownBelowItsLevel(t *testing.T) {
	table := maps.Clone(valueLevels)
	t.Cleanup(func() { valueLevels = table })
	for member := range table {
		valueLevels = table
		values := slices.Sorted(maps.Keys(listedValues(member)))
		for _, value := range values {
			if value == "none" || value == "3" && member == "Settings.Replication" || value == string(Voter) && member == "ReplicaInfo.State" {
				continue // the first command holds it
			}
			valueLevels = table
			accepted := outcome(t, Level, member, value)
			valueLevels = map[string]byLevel{member: {Level: value}}
			if got, want := outcome(t, Level-1, member, value), outcome(t, Level-1, member, unknownValue); got != want {
				t.Errorf("%s %s below its level:\n got %s\nwant %s", member, value, got, want)
			}
			if got := outcome(t, Level, member, value); got != accepted {
				t.Errorf("%s %s at its level:\n got %s\nwant %s", member, value, got, accepted)
			}
		}
	}
	valueLevels = map[string]byLevel{"Settings.RecoveryMode": {2: "none"}}
	for level, want := range []Code{Invalid, Invalid, Done, Done} {
		first := initCommand(1)
		first.Init.Settings.Level = uint32(level)
		(&feeder{Machine: New(), t: t}).want(want, first)
	}
}

// A shard learns the cluster's level late, so it cannot refuse by level. It stops at a kind of command or a format that it
// does not know. It refuses or ignores any other new value and goes on, so released commands get no new values.
func TestShardCommandsGetNoNewValues(t *testing.T) {
	var values []string
	stops := map[string]string{} // for a value at which an older shard stops, the name of its feature
	constants := readSource(t, "../command").constants
	for _, typ := range []string{"Kind", "Flags", "LinkKind"} {
		for _, c := range slices.DeleteFunc(constants[typ], func(c *types.Const) bool { return !c.Exported() }) {
			values = append(values, releasedNames.Replace(fmt.Sprintf("%s %s %s", typ, c.Name(), c.Val())))
			if typ == "Kind" {
				stops[values[len(values)-1]] = c.Name()
			}
		}
	}
	for member := range reflect.TypeFor[command.Command]().Fields() {
		values = append(values, "member "+member.Name)
		stops["member "+member.Name] = member.Name
	}
	for kind := range 256 {
		bind := command.Command{Kind: command.Bind, Links: []command.Link{{Kind: command.LinkKind(kind), Token: [16]byte{1}, Record: []byte{1}}}}
		if command.Decode(bind.Append(nil), new(command.Command)) == nil {
			values = append(values, fmt.Sprint("accepted link kind ", kind))
		}
	}
	values = append(values, regexp.MustCompile(`\bc\.Value [=!]= [\w.]+|switch c\.Value`).FindAllString(readSource(t, "../state").text, -1)...)

	data, err := os.ReadFile(filepath.Join("testdata", "shard-values.golden"))
	if err != nil {
		t.Fatal(err)
	}
	released, features := strings.Split(strings.TrimSpace(string(data)), "\n"), featureLevels(t)
	for _, value := range sortedSet(values) {
		switch name := stops[value]; {
		case slices.Contains(released, value), features[name] > releasedLevel:
		case name == "":
			t.Errorf("%q is new, and an older shard would refuse or ignore it and go on: add a kind of command instead", value)
		default:
			t.Errorf("%q is new: add the feature %s for the proposer to ask for, %s. Once that is released, add the line to shard-values.golden", value, name, useNextLevel)
		}
	}
	for _, value := range released {
		if !slices.Contains(values, value) {
			t.Errorf("%q is released: keep it", value)
		}
	}
}
