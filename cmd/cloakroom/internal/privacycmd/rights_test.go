package privacycmd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

var errDiskFull = errors.New("the disk is full")

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errDiskFull }

func TestFlagsReportLostOutputWhenAnIDFailsToo(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	ask := func(_ *client.Client, _ context.Context, id cloakroom.Pseudonym) (client.Flags, error) {
		if id.String() == secondID {
			return client.Flags{}, cloakroom.ErrNotFound
		}
		return client.Flags{}, nil
	}
	for _, asJSON := range []bool{false, true} {
		env := &cli.Env{Out: fullDisk{}, Err: io.Discard, JSON: asJSON}
		dialer := connect.NewDialer(env)
		dialer.Addr = server.URL
		err := printFlags(t.Context(), env, dialer, []string{firstID, secondID}, ask)
		if !errors.Is(err, cloakroom.ErrNotFound) {
			t.Fatalf("JSON %t: got %v, want the failure of the second id", asJSON, err)
		}
		if got := cli.ErrorText(err); !strings.Contains(got, errDiskFull.Error()) {
			t.Errorf("JSON %t: got %q, want it to say that the disk is full", asJSON, got)
		}
	}
}
