package node_test

import (
	"testing"

	"cloakroom"
	"cloakroom/node/api"
)

// BenchmarkImport1000 writes batches with ids, for which a node must look for stored dates.
func BenchmarkImport1000(b *testing.B) {
	n := startBenchNode(b)
	items, results := make([]api.Deposit, 1000), make([]api.Deposited, 1000)
	item := *depositOf("")
	for round := 0; b.Loop(); round++ {
		for i := range items {
			item.ID, item.HasID = cloakroom.Pseudonym{byte(i), byte(i >> 8), byte(round % 100)}, true
			item.ID.SetRandomForm()
			items[i] = item
		}
		if err := n.APIService().DepositBatch(b.Context(), &api.Request{Caller: n.caller}, items, results); err != nil {
			b.Fatal(err)
		}
	}
}
