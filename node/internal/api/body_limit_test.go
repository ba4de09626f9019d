package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestTooLargeBodyErrorSaysWhetherMemoryHelps(t *testing.T) {
	for _, c := range []struct {
		limit, maxBuffer int
		helps            bool
	}{{512 << 10, 512 << 10, true}, {128 << 10, 512 << 10, false}, {MaxBatchBody, MaxBatchBody, false}} {
		got := bodyTooLarge(c.limit, c.maxBuffer).Error()
		if !strings.Contains(got, fmt.Sprint(c.limit, " bytes")) || strings.Contains(got, "ulimit -l") != c.helps {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
