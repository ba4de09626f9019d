package node_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cloakroom/node"
)

// startClearingCluster returns a memory-only cluster in which the principal delayed only schedules erasures.
func startClearingCluster(t *testing.T, nodes int) (*memoryCluster, *revertCluster) {
	disk := new(backupDisk)
	c := newCluster(t, options{nodes: nodes, shards: 2, disk: "none", config: func(cfg *node.Config) {
		*cfg = with(*cfg, withAuditFile(t), disk.loadAt("n1"))
	}})
	c.must(c.node.Declare(t.Context(), nil, with(node.Config{}, withDelayed(time.Second)).Principals))
	return &memoryCluster{testCluster: c, disk: disk}, &revertCluster{testCluster: c}
}

func loginWith(name, fields string) string {
	return `{"issuer":"` + issuer + `","subject":"` + name + `","fields":{"display_name":"Ada"` + fields + `}}`
}

func TestALoadBringsNoClearedValueBack(t *testing.T) {
	const email = `,"email":"ada@example.org"`
	const nameOnly = `{"display_name":"Ada"}`
	for seed, nodes := range []int{1, 3} {
		runBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			s, b := startClearingCluster(t, nodes)
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			clears := []func(d deposited, login string){
				func(d deposited, _ string) { b.patch(d, `{"fields":{"email":null}}`) },
				func(d deposited, _ string) { s.callSubject("PUT", d, "", `{"fields":`+nameOnly+`}`).want(t, 200, "") },
				func(_ deposited, login string) { s.upsert(200, loginWith(login, "")) },
				func(d deposited, _ string) {
					s.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+d.ID+`","fields":`+nameOnly+`}]}`).want(t, 200, "")
				},
			}
			people := make([]deposited, 3*len(clears))
			for i := range people {
				people[i] = s.upsert(201, loginWith(fmt.Sprint(i), email))
				s.people = append(s.people, people[i].ID)
				if random.IntN(2) == 0 { // the backup has a value that is newer than a row
					clears[random.IntN(len(clears))](people[i], fmt.Sprint(i))
					s.upsert(200, loginWith(fmt.Sprint(i), email))
				}
			}
			s.save()
			want := map[deposited]string{}
			for i, d := range people {
				want[d] = "Ada ada"
				if i%3 > 0 {
					clears[i%len(clears)](d, fmt.Sprint(i))
					want[d] = "Ada <nil>"
				}
			}
			s.powerCut("n1", func() error { return nil })
			s.testNode = s.nodes["n1"]
			s.wantPeople(s.testNode, len(people))
			b.wantValues(want)
		})
	}
}

func TestAWriteThatClearsNoValueAddsNothingToTheLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, b := startClearingCluster(t, 1)
		d := s.upsert(201, loginWith("ada", ""))
		before := s.node.LedgerRows()
		s.upsert(200, loginWith("ada", ""))
		b.patch(d, `{"fields":{"email":null}}`)
		if got := s.node.LedgerRows(); got != before {
			t.Errorf("the ledger has %d rows, want %d", got, before)
		}
	})
}

func TestARevertInMemoryBringsBackClearedValuesButNoErasedOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, b := startClearingCluster(t, 1)
		cleared, erased := b.person("c"), b.person("e")
		b.save()
		b.damage("delayed", func() {
			b.patch(cleared, `{"fields":{"email":null}}`)
			b.callSubject("DELETE", erased, "/fields?fields=email", "").want(t, 200, "")
			b.patch(erased, `{"fields":{"email":"x@example.org"}}`)
			b.patch(erased, `{"fields":{"email":null}}`) // this row must not replace that of the erasure
		})
		b.wantResults(map[deposited]string{cleared: "email", erased: "erased"})
		b.wantValues(map[deposited]string{cleared: "c c", erased: "e <nil>"})
	})
}
