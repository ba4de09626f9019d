package directory

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cloakroom/internal/fieldtype"
)

func withRetention(v *View, hour, keep uint32, from RetentionFrom) *Field {
	v.Schema = v.SchemaAfter(&SetSchema{At: hour * 3600, Fields: []Field{
		{Name: "name", Type: fieldtype.Text, MaxRetention: time.Duration(keep) * time.Hour, RetentionFrom: from}}})
	return &v.Schema.Fields[0]
}

// The retention rule changes at random. A value may expire only if both the current rule and a day-old one expire it. It must expire
// once the current rule is a day old, and it never returns.
func TestRetentionChangesExpireAValueAfterADaysNoticeAndForGood(t *testing.T) {
	const collected, written, first = 1, 20, 1000
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		v := &View{Schema: newSchema(0, nil), Settings: Settings{Level: 1, Strict: true}}
		f := withRetention(v, 1, first, LastWrite)
		ends := slices.Repeat([]uint32{written + first}, 30) // by the rule of each hour
		end, changed, gone := ends[0], uint32(0), false
		for hour := uint32(len(ends)); hour < 400; hour++ {
			hidden := f.End((written+first)*3600, collected*3600, written*3600) <= hour*3600
			switch {
			case gone && !hidden:
				t.Fatalf("seed %d: the value returns in hour %d", seed, hour)
			case hidden && !gone && (end > hour || slices.Max(ends[hour-24:]) > hour):
				t.Fatalf("seed %d: hidden too early, in hour %d", seed, hour)
			case !hidden && end <= hour && changed+24 <= hour:
				t.Fatalf("seed %d: still shown in hour %d", seed, hour)
			}
			if gone = hidden; random.IntN(20) == 0 {
				keep, kind := 50+50*random.Uint32N(7), random.IntN(2)
				f = withRetention(v, hour, keep, []RetentionFrom{Collection, LastWrite}[kind])
				end, changed = keep+[]uint32{collected, written}[kind], hour
			}
			ends = append(ends, end)
		}
	}
}

func TestShorteningALevel0FieldsRetentionRecordsACutOnlyIfStrict(t *testing.T) {
	v := &View{Schema: newSchema(0, nil)}
	withRetention(v, 0, 1000, "")
	v.Settings.Level = 1
	if f := withRetention(v, 10, 500, ""); f.RetentionFrom != "" || len(f.Cuts) != 0 {
		t.Errorf("without access.strict: %+v", f)
	}
	v.Settings.Strict = true
	if got := withRetention(v, 20, 100, "").End(1000*3600, 0, 0); got != 110*3600 {
		t.Errorf("a value without dates ends in hour %d, want 110", got/3600)
	}
}

func TestASlowShardTimeDoesNotShortenTheNotice(t *testing.T) {
	v := &View{Schema: newSchema(0, nil), Settings: Settings{Level: 1, Strict: true}}
	f := *withRetention(v, 1, 1000, "")
	f.MaxRetention = time.Hour
	if got := v.SchemaAfter(&SetSchema{At: 3600, Clock: 9 * 3600, Fields: []Field{f}}).Fields[0].Pending(3600); got != 33*3600 {
		t.Errorf("the cut begins in hour %d, want 33", got/3600)
	}
}
