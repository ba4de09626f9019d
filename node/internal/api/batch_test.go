package api

import (
	"strings"
	"testing"
)

// A batch is decoded inside securemem.Do, where one small allocation took 3 µs.
func TestABatchAllocatesNothingPerItem(t *testing.T) {
	const item = `{"id":"0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b","fields":{"a":"x","b":"y","c":"z"}}`
	body := []byte(`{"subjects":[` + strings.Repeat(item+",", 999) + item + `]}`)
	d := testDecoder()
	n := testing.AllocsPerRun(5, func() {
		d.fields = nil
		if batch, err := d.batch(body); err != nil || len(batch.Items) != 1000 {
			t.Fatalf("got %d items and %v, want 1000", len(batch.Items), err)
		}
	})
	if n > 8 {
		t.Errorf("got %v allocations for 1000 items, want at most 8", n)
	}
}
