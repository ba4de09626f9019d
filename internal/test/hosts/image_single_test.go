//go:build linux

package hosts

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// dockerRun does what a `docker run` line of docs/operate/containers.md asks, and waits for the node.
func (e *engine) dockerRun(line string) *instance {
	options, args, _ := strings.Cut(line, " cloakroom:VERSION ")
	if !strings.Contains(options, " -p 127.0.0.1:8200:8200") {
		e.t.Fatalf("%q does not publish the API to the host alone", line)
	}
	w := workload{args: strings.Fields(args), uid: 65532, gid: 65532, memory: 1 << 30}
	for _, volume := range regexp.MustCompile(` -v (\S+):(\S+)`).FindAllStringSubmatch(options, -1) {
		e.tool("cp", "-an", e.path("rootfs", volume[2])+"/.", e.path(volume[1])) // a new volume is a copy of the image's folder
		w.mounts = append(w.mounts, bindMount(e.path(volume[1]), volume[2], false))
	}
	c := e.launch("single", w)
	Await(e.t, defaultTimeout, func() error {
		if !strings.Contains(c.Log(), "\ntoken ") {
			return fmt.Errorf("not ready: %s", c.Log())
		}
		return nil
	})
	return c
}

func TestPackagedSingleContainerFollowsItsPage(t *testing.T) {
	t.Parallel()
	e := newEngine(t)
	lines := newPageReader(e, nil).commands("containers")["One container"]
	if len(lines) != 5 || lines[0] != "docker load -i cloakroom_VERSION_oci.tar" {
		t.Fatalf("got the commands %q, want load, run, run, cp and cp", lines)
	}
	// Docker forwards a published port to the container's own address, as here.
	call := func(url, token, body string, secure *tls.Config) string {
		req, err := http.NewRequest("POST", url, strings.NewReader(body))
		e.must(err)
		req.Host = "127.0.0.1:8200"
		req.Header = http.Header{"Authorization": {"Bearer " + strings.TrimSpace(token)}, "Content-Type": {"application/json"}}
		status, text := e.send(req, secure)
		if status/100 != 2 {
			t.Fatalf("%s: %d %s", url, status, text)
		}
		return text
	}
	const ada = `{"fields":{"display_name":"Ada Lovelace"}}`

	e.lockable = 64 << 10 // as older engines give
	dev := e.dockerRun(lines[1])
	printed := regexp.MustCompile(`ready http://127.0.0.1:8200\ntoken (\S+)`).FindStringSubmatch(dev.Log())
	if printed == nil {
		t.Fatal("dev does not print the address of the host")
	}
	call("http://"+dev.host.Address(API)+"/v1/subjects", printed[1], ada, nil)
	e.stop("single")

	e.lockable = 8 << 20
	up := e.dockerRun(lines[2])
	copied := func(line string) string {
		return e.read(e.path("cloakroom", strings.TrimPrefix(strings.Fields(line)[2], "cloakroom:/var/lib/cloakroom")))
	}
	token, secure := copied(lines[3]), &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM([]byte(copied(lines[4])))
	id := pseudonym.FindString(call("https://"+up.host.Address(API)+"/v1/subjects", token, ada, secure))
	Await(t, defaultTimeout, func() error {
		if saved, _ := filepath.Glob(e.path("cloakroom-backups", "*.tar")); len(saved) == 0 {
			return fmt.Errorf("no backup: %s", up.Log())
		}
		return nil
	})
	e.stop("single")
	up = e.dockerRun(lines[2])
	if got := call("https://"+up.host.Address(API)+"/v1/resolve", token, `{"ids":["`+id+`"],"fields":["display_name"]}`, secure); !strings.Contains(got, "Ada Lovelace") {
		t.Errorf("after a restart: %s", got)
	}
}
