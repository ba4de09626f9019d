package audit_test

import (
	"cmp"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"
	"time"

	"cloakroom/node/audit"
)

// BenchmarkLongLog asks for one of 100,000 people in four months of log, and compares the answer with that of a scan.
// LOG_MB sets the size. Half of the lines name one person, and the others up to 40.
func BenchmarkLongLog(b *testing.B) {
	megabytes, err := strconv.Atoi(cmp.Or(os.Getenv("LOG_MB"), "100"))
	l := newIndexedLog(b, 0)
	l.must(err)
	file, _, err := audit.OpenRotating(filepath.Join(l.files.Dir, "log"), audit.Rotation{MaxBytes: 64 << 20})
	l.must(err)
	const lineBytes = 650
	s, lines := newShop(b, rand.New(rand.NewPCG(1, 0)), file), megabytes*1e6/lineBytes
	for i := range lines {
		s.call(120*24*time.Hour/time.Duration(lines), 1+i%2*s.r.IntN(40), 100_000)
	}
	q, end := audit.Query{People: ids(7), History: true}, audit.Anchor{Head: s.log.Written()}
	began := time.Now()
	index := l.update()
	built := time.Now()
	want := l.ask(nil, q, end)
	scan := time.Since(built)
	for b.Loop() {
		if got := l.ask(l.index, q, end); !got.complete() || !reflect.DeepEqual(got, want) {
			b.Fatalf("%d lines with the gaps %q, and a scan has %d", len(got.Lines), got.Gaps, len(want.Lines))
		}
	}
	size := func(paths []string) (sum float64) {
		for _, path := range paths {
			info, err := os.Stat(path)
			l.must(err)
			sum += float64(info.Size())
		}
		return sum
	}
	logs, _ := filepath.Glob(filepath.Join(l.files.Dir, "log*"))
	b.ReportMetric(size(logs)/1e6, "log-MB")
	b.ReportMetric(size(index)/size(logs), "index/log")
	b.ReportMetric(built.Sub(began).Seconds(), "build-s")
	b.ReportMetric(scan.Seconds(), "scan-s")
	b.ReportMetric(float64(len(want.Lines)), "lines")
}
