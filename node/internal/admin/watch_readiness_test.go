package admin

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

func TestTheStartAndEndOfAnOutageAreBothLoggedAtWarnLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		begun := time.Now()
		ready := func() error {
			if time.Since(begun) < 2*time.Second {
				return cloakroom.ErrAuditUnavailable
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		watchReadiness(ctx, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})), ready, func() []string { return nil })
		if text := log.String(); strings.Count(text, "refuses all requests") != 1 || strings.Count(text, "answers requests again") != 1 {
			t.Errorf("the log: %s", text)
		}
	})
}
