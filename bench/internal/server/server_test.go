package server

import (
	"os"
	"testing"
	"time"
)

func TestAServerReportsItsCPUAndRSSAndStopsEvenIfPaused(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("no /proc")
	}
	s, err := Start(t.Context(), Config{Name: "sh", Command: []string{"sh", "-c", "echo ready; while :; do :; done"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	limit := time.Now().Add(20 * time.Second)
	for used := time.Duration(0); used < 30*time.Millisecond; {
		if used, err = s.CPU(); err != nil {
			t.Fatal(err)
		}
		if time.Now().After(limit) {
			t.Fatalf("a busy loop used %v", used)
		}
	}
	if rss, err := s.RSS(); err != nil || rss < 100<<10 {
		t.Errorf("got %d bytes resident, %v", rss, err)
	}
	if err := s.Pause(); err != nil {
		t.Fatal(err)
	}
	s.Stop() // a paused process too
	if _, err := s.CPU(); err == nil {
		t.Error("the process is still there")
	}
}
