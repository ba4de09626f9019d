//go:build linux

package hosts

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

var (
	siteLanguages = []string{"php", "ruby", "java"}
	sitePrograms  = []string{"php", phpFPM(), "nginx", "ruby", "javac", "java"}
)

const (
	phpWorkers = 8
	jackson    = "/usr/share/java/jackson-databind.jar:/usr/share/java/jackson-core.jar:/usr/share/java/jackson-annotations.jar"
)

// phpFPM returns the program, whose name in Debian ends with PHP's version.
func phpFPM() string {
	if found, _ := filepath.Glob("/usr/sbin/php-fpm*"); len(found) > 0 {
		return found[len(found)-1]
	}
	return "php-fpm"
}

// languageSite is a site in testdata/sites, which uses its language's file in examples. It has one page for each call of that file,
// /about, and /save-again, which reads fields and stores them again, with a date of the language's own type in Ruby and Java.
// A page takes the call's arguments as JSON, with invalid UTF-8 in place of the text INVALID, and answers with the call's result
// or error.
type languageSite struct {
	language, url string
	process       *Process
	client        *http.Client
}

// siteForm holds the arguments of a page.
type siteForm = map[string]any

// siteError is an error that the file in examples has thrown. Dump is what a debugging page would show of it and of the client.
type siteError struct {
	Type, Pseudonym, Dump string
	Fields                []string
}

func (e *siteError) Error() string { return e.Type }

// sitePerson is the result of the page /read.
type sitePerson struct {
	Version string
	Fields  map[string]any
}

// startSite starts the site of a language, which calls Cloakroom at addr. That is a URL, or a host and port for plain HTTP.
func startSite(t *testing.T, language, addr, token string, env ...string) *languageSite {
	t.Helper()
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}
	addrs, err := ports.Free(2)
	must(t, err)
	sources, err := filepath.Abs("testdata/sites")
	must(t, err)
	s := &languageSite{language: language, url: "http://" + addrs[0]}
	s.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	// A call that obeyed the proxy settings would reach the site itself, and fail.
	r := &guideReader{folder: t.TempDir(), env: []string{
		"CLOAKROOM_ADDR=" + addr, "CLOAKROOM_TOKEN=" + token, "LISTEN=" + addrs[0], "http_proxy=" + s.url, "no_proxy=", "NO_PROXY=", "LC_ALL=C",
	}}
	r.env = append(r.env, env...)
	switch language {
	case "php":
		s.process = startPHPSite(t, r, sources, addrs[0], addrs[1])
	case "ruby":
		s.process = start(t, r.command("ruby", sources+"/site.rb"))
	case "java":
		compileJava(t, r.folder, sources+"/Site.java")
		host, port, _ := net.SplitHostPort(addrs[0])
		s.process = start(t, r.command("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dsun.net.httpserver.nodelay=true",
			"-Dhttp.proxyHost="+host, "-Dhttp.proxyPort="+port, "-Dhttp.nonProxyHosts=", "-cp", jackson+":.", "Site"))
	default:
		t.Fatalf("no site is written in %q", language)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log of the %s site:\n%s", language, s.process.Log())
		}
	})
	Await(t, defaultTimeout, s.about)
	return s
}

// startPHPSite starts nginx at listen and PHP-FPM at fastCGI, and returns PHP-FPM.
func startPHPSite(t *testing.T, r *guideReader, sources, listen, fastCGI string) *Process {
	r.save(t, "fpm.conf", fmt.Sprintf(`[global]
error_log = fpm.log
[site]
listen = %s
pm = static
pm.max_children = %d
clear_env = no
catch_workers_output = yes
php_admin_flag[zend.exception_ignore_args] = off
php_admin_flag[display_errors] = on
php_admin_flag[fastcgi.logging] = off
php_admin_value[error_reporting] = -1
`, fastCGI, phpWorkers))
	fpm := start(t, r.command(phpFPM(), "--nodaemonize", "--force-stderr", "--allow-to-run-as-root", "--prefix", r.folder, "--fpm-config", r.folder+"/fpm.conf"))
	t.Cleanup(func() { must(t, fpm.Stop(defaultTimeout)) }) // SIGKILL would leave the workers running
	fpm.AwaitLine(t, "ready to handle connections", defaultTimeout)
	r.startNginx(t, fmt.Sprintf(`server {
	listen %s;
	client_body_buffer_size 1m;
	location / {
		fastcgi_pass %s;
		fastcgi_buffering off;
		fastcgi_param SCRIPT_FILENAME "%s/site.php";
		fastcgi_param REQUEST_METHOD $request_method;
		fastcgi_param REQUEST_URI $request_uri;
		fastcgi_param CONTENT_TYPE $content_type;
		fastcgi_param CONTENT_LENGTH $content_length;
	}
}`, listen, fastCGI, sources))
	return fpm
}

// compileJava compiles a source and the file in examples into a folder. A warning fails the test.
func compileJava(t *testing.T, folder, source string) {
	t.Helper()
	stdout, stderr, code := run((&guideReader{}).command("javac", "-J-XX:TieredStopAtLevel=1", "-Xlint:all", "-Werror", "-encoding", "UTF-8",
		"-cp", jackson, "-d", folder, "../../../examples/java/Cloakroom.java", source))
	if code != 0 {
		t.Fatalf("javac: exit code %d\n%s%s", code, stdout, stderr)
	}
}

// page asks for a page, and decodes its result. If the page's call has failed, the error is a *siteError.
func (s *languageSite) page(path string, form siteForm, result any) error {
	body, err := json.Marshal(form)
	if err != nil {
		return err
	}
	response, err := s.client.Post(s.url+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var page struct {
		Result json.RawMessage
		Error  *siteError
	}
	if json.Unmarshal(text, &page) != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: status %d: %.500s", s.language, path, response.StatusCode, text)
	}
	if page.Error != nil {
		return fmt.Errorf("%s %s: %w", s.language, path, page.Error)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(page.Result, result)
}

// about asks for a page that needs no name.
func (s *languageSite) about() error { return s.page("/about", siteForm{}, nil) }

// names asks for a page of names, and returns them in the order of ids.
func (s *languageSite) names(ids []string) ([]string, error) {
	var byID map[string]string
	if err := s.page("/names", siteForm{"ids": append([]string{}, ids...)}, &byID); err != nil {
		return nil, err
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = byID[id]
	}
	return names, nil
}

// visit signs up with a double click, logs in, edits the name, sees it, deletes the account, and sees the label.
func (s *languageSite) visit(name, address string) error {
	var id, again, found, index string
	signUp := siteForm{"fields": siteForm{"display_name": name, "email": address}, "key": rand.Text()}
	if err := s.page("/sign-up", signUp, &id); err != nil {
		return err
	}
	if err := s.page("/sign-up", signUp, &again); err != nil {
		return err
	}
	if err := s.page("/log-in", siteForm{"email": address}, &found); err != nil {
		return err
	}
	if id == "" || again != id || found != id {
		return fmt.Errorf("%s: the sign-ups gave %q and %q, and the login %q", s.language, id, again, found)
	}
	var person sitePerson
	if err := s.page("/read", siteForm{"id": id, "fields": []string{"display_name", "email"}}, &person); err != nil {
		return err
	}
	if person.Fields["display_name"] != name || person.Fields["email"] != address {
		return fmt.Errorf("%s: the edit form shows %v", s.language, person.Fields)
	}
	edited := name + " II"
	if err := s.page("/edit", siteForm{"id": id, "version": person.Version, "fields": siteForm{"display_name": edited}}, &index); err != nil {
		return err
	}
	if index == "" {
		return fmt.Errorf("%s: the edit returned no index", s.language)
	}
	if err := s.shows(id, index, edited); err != nil {
		return err
	}
	if err := s.page("/erase", siteForm{"id": id}, nil); err != nil {
		return err
	}
	return s.shows(id, "", "Customer "+id[:4])
}

// shows returns an error unless a page with that index has this text for the id.
func (s *languageSite) shows(id, index, want string) error {
	var byID map[string]string
	if err := s.page("/names", siteForm{"ids": []string{id}, "index": index}, &byID); err != nil {
		return err
	}
	if byID[id] != want {
		return fmt.Errorf("%s: the page shows %q, want %q", s.language, byID[id], want)
	}
	return nil
}

// pids returns the processes of the site's workers.
func (s *languageSite) pids() []int {
	if s.language != "php" {
		return []int{s.process.PID()}
	}
	var workers []int
	statuses, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range statuses {
		status, _ := os.ReadFile(file) // the process may have ended
		if strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", s.process.PID())) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			workers = append(workers, pid)
		}
	}
	return workers
}
