package backupstore

import "testing"

func TestUploadPartsGrowSoThat915GiBFitWithinTheLimitsOfS3(t *testing.T) {
	var total int64
	for before := range 10_000 {
		size := partSize(before)
		if size < 5<<20 || size > 5<<30 || total < 140<<30 && size != partBytes {
			t.Fatalf("part %d has %d bytes", before+1, size)
		}
		total += size
	}
	if total>>30 != 915 {
		t.Errorf("a backup can have %d GiB, and the manual says 915", total>>30)
	}
}
