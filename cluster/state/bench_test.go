package state

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

// nameRecord is the length of a sealed 25-byte name without expiry: header 11,
// nonce 12, padded plaintext 32, tag 16.
const nameRecord = 71

// fill puts n subjects with one name each into m, in batches of up to 1,000,
// and returns the tokens of the names.
func fill(t testing.TB, m *Machine, n int, r *rand.Rand) []cloakroom.RecordToken {
	t.Helper()
	names := make([]cloakroom.RecordToken, n)
	record := make([]byte, nameRecord)
	batch := make([]byte, 0, 140*min(n, 1000))
	results := make([]command.Result, 0, min(n, 1000))
	index := m.Applied()
	for at := 0; at < n; {
		size := min(1000, n-at)
		batch = command.BeginBatch(batch[:0])
		for range size {
			c := command.Command{Kind: command.Put, Flags: command.CreateOnly, Subject: randomToken(r)}
			names[at] = randomToken(r)
			c.Version[0] = byte(at)
			record[6] = byte(at % 3) // three nodes, each with its subkey number
			copy(record[11:], names[at][:])
			c.Fields = []command.Field{{Token: names[at], Record: record}}
			batch = command.AppendItem(batch, &c)
			at++
		}
		command.EndBatch(batch, size)
		index++
		var err error
		if results, err = m.Apply(index, batch, results[:0]); err != nil {
			t.Fatal(err)
		}
		for _, result := range results {
			if result.Code != command.Created {
				t.Fatalf("put answered %s, want created", result.Code)
			}
		}
	}
	return names
}

// BenchmarkRead100 reads 100 random names from one machine and spread over 16.
func BenchmarkRead100(b *testing.B) {
	for _, size := range [][2]int{{1, 1}, {16, 1}, {16, 10}} {
		shards, millions := size[0], size[1]
		b.Run(fmt.Sprintf("shards=%d,millions=%d", shards, millions), func(b *testing.B) {
			r := rand.New(rand.NewPCG(1, 2))
			machines := make([]*Machine, shards)
			names := make([][]cloakroom.RecordToken, shards)
			for i := range machines {
				machines[i] = newMachine(b)
				names[i] = fill(b, machines[i], millions*1_000_000/shards, r)
			}
			const pages = 4096 // distinct requests, far more than the caches hold
			requests := make([][][]cloakroom.RecordToken, pages)
			for i := range requests {
				requests[i] = make([][]cloakroom.RecordToken, shards)
				for range 100 {
					s := r.IntN(shards)
					requests[i][s] = append(requests[i][s], names[s][r.IntN(len(names[s]))])
				}
			}
			var dst command.Records
			shares := make([]ShardRead, shards)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				dst.Reset()
				spans := dst.Extend(100)
				for s, tokens := range requests[i%pages] {
					shares[s] = ShardRead{machines[s], tokens, spans[:len(tokens)]}
					spans = spans[len(tokens):]
				}
				ReadShares(shares, &dst, 0)
			}
			if len(dst.Buf) != 100*nameRecord {
				b.Fatalf("read %d bytes, want %d", len(dst.Buf), 100*nameRecord)
			}
		})
	}
}
