package schema

import (
	"testing"

	"cloakroom"
)

func TestPreviewCountsAreExtrapolatedOnlyForTheSampledShard(t *testing.T) {
	c := census{Fields: []censusField{{Stored: 110, Shortened: 55, Hidden: 7}}}
	c.extrapolate([]censusField{{Stored: 100, Shortened: 50, Hidden: 7}}, cloakroom.RecordToken{0x3f, 0xff, 0xff, 0xff})
	if f := c.Fields[0]; !c.Estimated || f.Stored != 140 || f.Shortened != 70 || f.Hidden != 7 {
		t.Errorf("after a quarter of the tokens: %d, %d, %d", f.Stored, f.Shortened, f.Hidden)
	}
}
