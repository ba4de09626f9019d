package importer_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"cloakroom/client/clienttest"
	"cloakroom/cmd/internal/importer"
	"cloakroom/internal/drawn"
)

func TestTheDrawnHeaderIsSentOnlyForPseudonymsGeneratedInThisRun(t *testing.T) {
	b := newFixture(t)
	want := func(what, file, key string, stated bool) {
		t.Helper()
		before := len(b.server.Requests())
		_, _ = b.run(t.Context(), file, key) // one run is meant to fail
		isOther := func(r clienttest.Request) bool { return !strings.HasSuffix(r.Path, "/batch") }
		batches := slices.DeleteFunc(b.server.Requests()[before:], isOther)
		if len(batches) != 1 || (batches[0].Header.Get(drawn.Header) != "") != stated {
			t.Errorf("%s: got %d batches, want one, with the header: %t", what, len(batches), stated)
		}
	}
	want("without a key", "display_name\nAda\n", "", true)
	want("with ids", "id,display_name\n00000000-0000-4000-8000-00000000000a,Ada\n", "id id", false)
	b.server.Hook(func(http.ResponseWriter, *http.Request) bool { return true }) // the answer is lost
	want("with a new seed", people(2), "key no", true)
	b.server.Hook(nil)
	want("with the seed of an interrupted run", people(2), "key no", false)

	b.change = func(cfg *importer.Config) {
		cfg.Server = afterLoss{Server: b.client}
		cfg.Restore = true
	}
	want("with the pseudonyms of the map", people(3), "key no", false)
}
