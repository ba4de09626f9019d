package audittrail

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
)

func someIDs(n int) []cloakroom.Pseudonym {
	ids := make([]cloakroom.Pseudonym, n)
	for i := range ids {
		rand.Read(ids[i][:])
		ids[i].SetRandomForm()
	}
	return ids
}

func TestPagesListEverybodyOnceInBoundedMemory(t *testing.T) {
	ids := someIDs(200)
	q := &request{Query: audit.Query{Principal: "web"}, Limit: 7}
	var got []cloakroom.Pseudonym
	for more := true; more; {
		all := newMerger(q)
		for node, part := range [][]cloakroom.Pseudonym{ids[:150], ids[50:]} {
			one := newMerger(q)
			one.addLine(&audit.Line{People: part, Fields: []string{fmt.Sprint(node)}})
			if len(one.people) > 2*q.Limit {
				t.Fatalf("a node holds %d people", len(one.people))
			}
			all.addResponse(one.response())
		}
		page := all.response()
		for _, s := range page.People {
			if got = append(got, s.ID); slices.Contains(ids[50:150], s.ID) != (len(s.Fields) == 2) {
				t.Errorf("wrong fields: %v", s.Fields)
			}
		}
		more, q.After = page.More, &got[len(got)-1]
	}
	if slices.SortFunc(ids, compareIDs); !slices.Equal(got, ids) {
		t.Errorf("got %d people, want the %d in order", len(got), len(ids))
	}
}

func TestReadsAreMergedByDayUpToALimit(t *testing.T) {
	found := newMerger(&request{Limit: 1})
	for _, hour := range []int{9, 7, 9, 30} {
		found.addLine(&audit.Line{Time: time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC)})
	}
	if a := found.response(); !a.More || len(a.Reads) != 1 || a.Reads[0].First.Hour() != 7 || !slices.Equal(a.Reads[0].Hours, []int{7, 9}) {
		t.Errorf("got %+v", a)
	}
}

func TestASearchHasAGapUnlessItReadsBothLogsOfAReusedNodeName(t *testing.T) {
	anchors := []audit.Anchor{{Node: "n1", Head: audit.Head{Seq: 9}}, {Node: "n1", Head: audit.Head{Seq: 2}}}
	logs := []logResult{{Node: "n1", Absent: anchors[:1]}, {Node: "n1", Absent: anchors[1:]}}
	for n, want := range []string{"removed", "entry 9", "[]"} {
		c := newCoverage(&request{Anchors: anchors})
		c.add(logs[:n])
		if c.close(&directory.View{}, directory.AuditState{}); c.Complete != (n == 2) || !strings.Contains(fmt.Sprint(c.Gaps), want) {
			t.Errorf("%d logs: got %v, want %q", n, c.Gaps, want)
		}
	}
}

func TestAFullTableFindsEachCanaryAndNobodyElse(t *testing.T) {
	ids := someIDs(10_000)
	table := newTable(nil, ids[:directory.MaxCanaries])
	for i := range ids {
		var got, want canarySet
		if i < directory.MaxCanaries {
			want[i/64] = 1 << (i % 64)
		}
		if table.match(&got, ids[i:i+1]); got != want {
			t.Fatalf("id %d: got %x, want %x", i, got, want)
		}
	}
}

func TestPagingListsEverybodyEvenIfLongAddressesShortenThePages(t *testing.T) {
	ids, long := someIDs(50), strings.Repeat("x", extraBytes/maxAddresses/10)
	q := &request{Query: audit.Query{Principal: "web"}, Limit: 30, Addresses: true}
	listed := 0
	for more := true; more; {
		all := newMerger(q)
		for _, suffix := range []string{"a", "b" + long} { // the short addresses displace the long ones
			one := newMerger(q)
			for i := range maxAddresses {
				one.addLine(&audit.Line{People: ids, Fields: []string{suffix[:1]}, Address: fmt.Sprint(suffix[:1], i, suffix)})
			}
			all.addResponse(one.response())
		}
		page := all.response()
		for _, s := range page.People {
			if len(page.People) > 10 || len(s.Fields) != 2 || len(s.Addresses) != maxAddresses || !s.MoreAddresses {
				t.Fatalf("one of %d people has the fields %v and %d addresses", len(page.People), s.Fields, len(s.Addresses))
			}
			listed, q.After = listed+1, &s.ID
		}
		more = page.More
	}
	if listed != len(ids) {
		t.Errorf("got %d people, want %d", listed, len(ids))
	}
}
