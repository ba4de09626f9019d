package directory

import (
	"bytes"
	"reflect"
	"testing"

	"cloakroom/internal/actions"
)

func putK8s() *PutPlatform {
	return &PutPlatform{By: "access-1", Platform: Platform{Name: "k8s", Iss: "iss", KeysURL: "https://keys.example"}}
}

func (l *feeder) approveAction(kind string, content Digest) {
	a := action(kind, "access-1", content)
	l.want(Done, &Command{AskApproval: a})
	l.want(Done, l.decision(a, "access-2", false))
}

// withPlatform returns a directory of two people at level 9 that trusts k8s.
func withPlatform(t *testing.T) *feeder {
	l := raised(t)
	l.approveAction(KindPlatform, putK8s().Content(l.Load()))
	for level := uint32(2); level <= 9; level++ {
		l.want(Invalid, &Command{PutPlatform: putK8s()})
		l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: l.Load().ActiveIncarnations()}})
	}
	l.want(Done, &Command{PutPlatform: putK8s()})
	return l
}

func TestAPlatformChangesOnlyAsTwoPeopleHaveAgreed(t *testing.T) {
	l := withPlatform(t)
	fetched := &SetPlatformKeys{Name: "k8s", Was: l.Load().Platform("k8s").Hash(), Keys: []PlatformKey{{"1", "a"}}}
	l.want(Done, &Command{SetPlatformKeys: fetched})
	l.want(Already, &Command{SetPlatformKeys: fetched})
	l.want(Conflict, &Command{SetPlatformKeys: &SetPlatformKeys{Name: "k8s", Was: fetched.Was, Keys: []PlatformKey{{"0", "b"}}}})
	l.want(Already, &Command{PutPlatform: putK8s()})

	approved := putK8s()
	approved.Platform.CA = "ca"
	l.approveAction(KindPlatform, approved.Content(l.Load()))
	for _, change := range []func(*Platform){
		func(p *Platform) { p.Name += "x" },
		func(p *Platform) { p.Iss += "x" },
		func(p *Platform) { p.KeysURL += "x" },
		func(p *Platform) { p.CA += "x" },
	} {
		other := *approved
		change(&other.Platform)
		l.want(Denied, &Command{PutPlatform: &other})
	}
	l.want(Done, &Command{PutPlatform: approved})
	before := l.Load().Platforms
	var file bytes.Buffer
	if _, err := l.Snapshot().WriteTo(&file); err != nil || l.Restore(&file) != nil || !reflect.DeepEqual(l.Load().Platforms, before) || len(before[0].Keys) != 1 {
		t.Fatal("the platform has lost something", err)
	}

	l.approveAction(KindPlatform, putK8s().Content(l.Load()))
	l.want(Denied, &Command{RemovePlatform: &RemovePlatform{Name: "k8s", By: "operate"}})
	l.want(Done, &Command{RemovePlatform: &RemovePlatform{Name: "k8s", By: "access-2"}})
	if index, _ := l.Applied(); l.Urgent() != index {
		t.Error("a removal does not hasten the next backup")
	}
	l.want(Denied, &Command{PutPlatform: putK8s()})
}

func TestTheApprovalOfAPlatformEndsWhenItsEntryOrItsPrincipalsChange(t *testing.T) {
	l := withPlatform(t)
	withKey := func(id string) *Command {
		return &Command{PutPlatform: &PutPlatform{By: "access-1", Platform: Platform{Name: "k8s", Iss: "iss", Keys: []PlatformKey{{id, id}}}}}
	}
	approve := func(id string) { l.approveAction(KindPlatform, withKey(id).PutPlatform.Content(l.Load())) }
	approve("own")
	approve("real")
	l.want(Done, withKey("real"))
	l.want(Denied, withKey("own"))

	approve("own")
	l.want(Done, &Command{RequestPrincipal: &Request{Name: "web", Grant: Grant{Actions: []actions.Action{actions.Resolve}, Form: FormPlain},
		Credential: Digest{31: 9}, Workload: Workload{"k8s", "web"}, By: "access-1", At: asked, Expires: asked + 600}})
	l.want(Done, &Command{ApprovePrincipal: &ApprovePrincipal{Name: "web", Hash: l.Load().RequestHash(l.Load().RequestNamed("web")), By: "access-2", At: asked}})
	l.want(Denied, withKey("own"))
}

func TestAnApprovedAddressDropsTheKeysThatOnePersonHasAdded(t *testing.T) {
	v := View{Platforms: []Platform{{Name: "k8s", Iss: "iss", Keys: []PlatformKey{{"own", "own"}}}}}
	if p := v.PlatformAfter(putK8s()); len(p.Keys) > 0 || !p.Seconded {
		t.Errorf("got %+v", p)
	}
}

func TestAWorkloadHasOnePrincipalWithoutADuty(t *testing.T) {
	l := withPlatform(t)
	web := Workload{"k8s", "web"}
	var draws byte
	random := func() Digest { draws++; return Digest{31: draws} }
	request := func(name string, w Workload, a actions.Action, at int64) *Command {
		return &Command{RequestPrincipal: &Request{Name: name, Grant: Grant{Actions: []actions.Action{a}, Form: FormPlain},
			Credential: random(), Workload: w, By: "access-1", At: at, Expires: at + 600}}
	}
	bind := func(name string, w Workload) *Command {
		return &Command{RotateToken: &RotateToken{Name: name, Credential: random(), Workload: w, OverlapSec: 60, By: "access-1", At: asked}}
	}
	for _, a := range []actions.Action{actions.Operate, actions.Access, actions.Custody, actions.Audit, actions.SchemaWrite} {
		l.want(Invalid, request("web", web, a, asked))
	}
	l.want(Invalid, bind("operate", web))
	l.want(Invalid, request("web", Workload{"other", "web"}, actions.Resolve, asked))
	l.want(Done, request("web", web, actions.Resolve, asked))
	l.want(Already, request("web", web, actions.Resolve, asked))
	l.want(Conflict, request("web", Workload{"k8s", "other"}, actions.Resolve, asked))
	l.want(Conflict, request("second", web, actions.Resolve, asked))
	l.want(Done, &Command{ApprovePrincipal: &ApprovePrincipal{Name: "web", Hash: l.Load().RequestHash(l.Load().RequestNamed("web")), By: "access-2", At: asked}})

	moved := Workload{"k8s", "moved"}
	l.approveAction(KindToken, bind("web", moved).RotateToken.Content())
	l.want(Denied, bind("web", Workload{"k8s", "other"}))
	l.want(Done, bind("web", moved))
	l.want(Already, bind("web", moved))
	l.want(Conflict, request("second", web, actions.Resolve, asked+59))
	l.want(Done, request("second", web, actions.Resolve, asked+60))

	widen := &Command{UpdateGrant: &UpdateGrant{Name: "web", Was: l.Load().PrincipalNamed("web").Grant.Hash(), By: "access-1",
		Grant: Grant{Actions: []actions.Action{actions.SchemaWrite}, Form: FormPlain}}}
	l.want(Invalid, widen)
	static := bind("web", Workload{})
	l.approveAction(KindToken, static.RotateToken.Content())
	l.want(Done, static)
	l.want(Invalid, widen)
	l.want(Done, &Command{EndOldTokens: &EndOldTokens{Name: "web", By: "access-1"}})
	l.want(Denied, widen) // only the approval is missing

	if err := l.ReplaceKeys(&NewKeys{}); err != nil || len(l.Load().Platforms) > 0 {
		t.Error("a platform has outlasted stolen keys", err)
	}
}
