package directory

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"cloakroom/internal/actions"
	"cloakroom/internal/test/golden"
)

// withWorkloads returns a directory that was founded at level 9. It has both kinds of platform, a principal that has moved to
// another workload, a request for a workload, and an approved change of a platform.
func withWorkloads(t *testing.T) *feeder {
	l := foundedAt(t, 9)
	l.want(Done, &Command{PutPrincipal: accessor("access-1", 1)})
	l.want(Done, &Command{PutPrincipal: accessor("access-2", 2)})
	fetching := putK8s()
	fetching.Platform.CA = "ca"
	fromFile := &PutPlatform{By: "access-1", Platform: Platform{Name: "ci", Iss: "ci", Keys: []PlatformKey{{"", "b"}}}}
	for _, put := range []*PutPlatform{fetching, fromFile} {
		l.approveAction(KindPlatform, put.Content(l.Load()))
		l.want(Done, &Command{PutPlatform: put})
	}
	l.want(Done, &Command{SetPlatformKeys: &SetPlatformKeys{Name: "k8s", Was: l.Load().Platform("k8s").Hash(), Keys: []PlatformKey{{"1", "a"}}}})
	for _, name := range []string{"web", "job"} {
		r := request(name, "access-1", actions.Resolve)
		r.Token, r.Workload = Digest{}, Workload{"k8s", name}
		l.want(Done, ask(r))
	}
	l.want(Done, l.approval("web", "access-2"))
	move := &RotateToken{Name: "web", Credential: Digest{31: 1}, Workload: Workload{"ci", "web"}, OverlapSec: 60, By: "access-1", At: asked}
	l.approveAction(KindToken, move.Content())
	l.want(Done, &Command{RotateToken: move})
	l.approveAction(KindPlatform, putK8s().Content(l.Load()))
	return l
}

// Level 9 adds members to the snapshot, but no new format. Release 0.11.0 wrote the golden file.
func TestASnapshotOfLevel9(t *testing.T) {
	const path = "testdata/snapshot-2-level-9.golden"
	l := withWorkloads(t)
	golden.Check(t, path, image(t, l.Machine))

	platforms := l.Load().Platforms
	l.Machine = New()
	if err := l.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	v := l.Load()
	if v.FoundingLevel != 9 {
		t.Errorf("founded at level %d, want 9", v.FoundingLevel)
	}
	if !reflect.DeepEqual(v.Platforms, platforms) {
		t.Errorf("platforms: got %+v, want %+v", v.Platforms, platforms)
	}
	if got, want := v.PrincipalNamed("web").Workloads(asked), []Workload{{"ci", "web"}, {"k8s", "web"}}; !slices.Equal(got, want) {
		t.Errorf("workloads: got %v, want %v", got, want)
	}
	l.want(Done, l.approval("job", "access-2"))
	if got := l.Load().PrincipalNamed("job").Workload; got != (Workload{"k8s", "job"}) {
		t.Errorf("the request had the workload %v", got)
	}

	l.Machine = New()
	if err := l.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	l.want(Done, &Command{PutPlatform: putK8s()}) // spends the stored approval
}
