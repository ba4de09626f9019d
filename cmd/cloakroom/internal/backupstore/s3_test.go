package backupstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeS3 is one bucket. Its connections are pipes, so no request leaves the process, whatever the endpoint's name.
type fakeS3 struct {
	conns  chan net.Conn
	closed chan struct{}

	mu              sync.Mutex
	objects, drafts map[string][]byte
	begun           time.Time // of every draft
	versioning      string    // the status; "" if it was never enabled
	// intercept may replace the writer of an answer. If it returns nil, it has answered itself.
	intercept func(http.ResponseWriter, *http.Request) http.ResponseWriter
}

func (s *fakeS3) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *fakeS3) Close() error   { close(s.closed); return nil }
func (s *fakeS3) Addr() net.Addr { return &net.TCPAddr{} }

// withS3 runs a test with a fake clock.
func withS3(t *testing.T, endpoint string, test func(*testing.T, *fakeS3, Location)) {
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": endpoint, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": ""} {
		t.Setenv(name, value)
	}
	synctest.Test(t, func(t *testing.T) {
		s := &fakeS3{conns: make(chan net.Conn), closed: make(chan struct{}), begun: time.Now(), objects: map[string][]byte{}, drafts: map[string][]byte{}}
		server := &http.Server{Handler: s}
		go server.Serve(s) // ends with Close
		defer server.Close()
		at, err := parseS3("bucket/", func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			select {
			case s.conns <- far:
				return near, nil
			case <-s.closed: // net/http goes on dialling after its request has found another connection
				return nil, net.ErrClosed
			}
		})
		must(t, err)
		test(t, s, at)
	})
}

func (s *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if s.intercept != nil {
		if w = s.intercept(w, r); w == nil {
			return
		}
	}
	s.answer(w.Header(), r, body)(w)
}

// answer changes the bucket. The function that it returns writes the answer, and may block.
func (s *fakeS3) answer(h http.Header, r *http.Request, body []byte) func(http.ResponseWriter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name, query, status, text := path.Base(r.URL.Path), r.URL.Query(), http.StatusOK, ""
	object, stored := s.objects[name]
	_, begun := s.drafts[name]
	h.Set("ETag", `"1"`)
	switch {
	case query.Has("versioning"):
		text = "<VersioningConfiguration><Status>" + s.versioning + "</Status></VersioningConfiguration>"
	case query.Has("list-type"):
		for _, key := range slices.Sorted(maps.Keys(s.objects)) {
			text += "<Contents><Key>" + key + "</Key><Size>" + strconv.Itoa(len(s.objects[key])) + "</Size></Contents>"
		}
		text = "<ListBucketResult>" + text + "</ListBucketResult>"
	case query.Has("uploads") && r.Method == http.MethodGet:
		for key := range s.drafts {
			text += "<Upload><Key>" + key + "</Key><UploadId>1</UploadId><Initiated>" + s.begun.Format(time.RFC3339) + "</Initiated></Upload>"
		}
		text = "<ListMultipartUploadsResult>" + text + "</ListMultipartUploadsResult>"
	case query.Has("uploads"):
		s.drafts[name], text = nil, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
	case query.Has("uploadId") && !begun:
		status, text = http.StatusNotFound, "<Error><Code>NoSuchUpload</Code></Error>"
	case r.Method == http.MethodPut && !query.Has("uploadId"):
		s.objects[name] = body
	case r.Method == http.MethodPut:
		s.drafts[name] = append(s.drafts[name], body...)
	case r.Method == http.MethodPost:
		s.objects[name], text = s.drafts[name], "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>"
		delete(s.drafts, name)
	case r.Method == http.MethodDelete:
		status = http.StatusNoContent
		delete(s.drafts, name)
		delete(s.objects, name)
	case !stored:
		status = http.StatusNotFound
	default:
		return func(w http.ResponseWriter) { http.ServeContent(w, r, name, time.Now(), bytes.NewReader(object)) }
	}
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		io.WriteString(w, text)
	}
}

// roundTrip stores data, and reads it back.
func roundTrip(t *testing.T, at Location, data []byte) error {
	at.name = "a.tar"
	if err := at.Create(t.Context(), func(w io.Writer) error { _, err := w.Write(data); return err }); err != nil {
		return err
	}
	file, err := at.Open(t.Context())
	if err != nil {
		return err
	}
	defer file.Close()
	got, err := io.ReadAll(file)
	if err == nil && !bytes.Equal(got, data) {
		t.Errorf("got %d other bytes for %d", len(got), len(data))
	}
	return err
}

func TestS3IsAskedAgainAfterSlowDown(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		first := map[string]time.Time{}
		s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
			kind := r.Method + r.URL.RawQuery
			if first[kind].IsZero() {
				first[kind] = time.Now()
			}
			if time.Since(first[kind]) > 20*time.Second {
				return w
			}
			http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
			return nil
		}
		must(t, roundTrip(t, at, []byte("backup")))
		_, err := at.store.list(t.Context())
		must(t, errors.Join(err, at.store.remove(t.Context(), "a.tar")))
	})
}

// breaking is a writer that sends some bytes of an answer, and then calls fail.
type breaking struct {
	http.ResponseWriter
	left int
	fail func()
}

func (b *breaking) Write(p []byte) (int, error) {
	n, err := b.ResponseWriter.Write(p[:min(len(p), b.left)])
	if b.left -= n; n < len(p) {
		http.NewResponseController(b.ResponseWriter).Flush()
		b.fail()
		panic(http.ErrAbortHandler)
	}
	return n, err
}

func TestAReadGoesOnAfterADroppedOrStalledConnection(t *testing.T) {
	for _, stalls := range []bool{false, true} {
		withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
				return &breaking{w, 5000, func() {
					if stalls {
						<-r.Context().Done()
					}
				}}
			}
			must(t, roundTrip(t, at, goldenBackup(t)))
		})
	}
}

func TestAnUploadSurvivesTheLossOfItsLastAnswer(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		lost := false
		s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
			if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") || lost {
				return w
			}
			lost = true
			return &breaking{w, 0, func() {}}
		}
		must(t, roundTrip(t, at, bytes.Repeat([]byte("two parts"), partBytes/8)))
	})
}

func TestAHangingOrForbiddenS3RequestFailsInBoundedTime(t *testing.T) {
	for limit, refuse := range map[time.Duration]func(http.ResponseWriter, *http.Request){
		2 * time.Minute: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		time.Second:     func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
	} {
		withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter { refuse(w, r); return nil }
			begun := time.Now()
			if err := roundTrip(t, at, nil); err == nil || time.Since(begun) > limit {
				t.Errorf("after %v: got %v", time.Since(begun), err)
			}
		})
	}
}

func TestABrokenUploadIsAbortedAndNeverCompleted(t *testing.T) {
	for name, source := range map[string]error{"the source": io.ErrUnexpectedEOF, "the connection to S3": nil} {
		withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
				if r.Method == http.MethodPut {
					panic(http.ErrAbortHandler)
				}
				return w
			}
			at.name = "a.tar"
			if err := at.Create(t.Context(), writing(source)); err == nil || len(s.drafts) > 0 || len(s.objects) > 0 {
				t.Errorf("%s broke: got %v, and the bucket has %v and %v", name, err, s.drafts, s.objects)
			}
		})
	}
}

// The library treats these hosts differently.
func TestRequestsForAmazonAndGoogleKeepTheConfiguredHostAndRegion(t *testing.T) {
	for host, want := range map[string][2]string{
		"s3.eu-central-1.amazonaws.com":       {"bucket.s3.eu-central-1.amazonaws.com", "eu-central-1"},
		"s3.ap-southeast-6.amazonaws.com":     {"bucket.s3.ap-southeast-6.amazonaws.com", "ap-southeast-6"},
		"s3.dualstack.xx-new-1.amazonaws.com": {"bucket.s3.dualstack.xx-new-1.amazonaws.com", "xx-new-1"},
		"s3.amazonaws.com":                    {"bucket.s3.amazonaws.com", "us-east-1"},
		"storage.googleapis.com":              {"storage.googleapis.com", "us-east-1"},
	} {
		withS3(t, "http://"+host, func(t *testing.T, s *fakeS3, at Location) {
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
				if !strings.HasSuffix(r.Host, want[0]) || !strings.Contains(r.Header.Get("Authorization"), fmt.Sprintf("/%s/s3/", want[1])) {
					t.Errorf("%s got %v", r.Host, r.Header)
				}
				return w
			}
			must(t, roundTrip(t, at, []byte("backup")))
		})
	}
}

func TestPruningReportsThatABucketIsVersioned(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		s.versioning = "Enabled"
		if p := newBackupFolder(t, at, []state{{time: 1}, {time: 2}}).prune(1, 1); !p.Versioned || len(p.Deleted) != 1 {
			t.Errorf("got %+v", p)
		}
	})
}

func TestOnlyABucketThatNeverKeptVersionsReportsItsOldestBackup(t *testing.T) {
	for name, test := range map[string]struct {
		status       int
		answer       string
		known, warns bool
	}{
		"never enabled":   {200, "<VersioningConfiguration/>", true, false},
		"enabled":         {200, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>", false, true},
		"suspended":       {200, "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>", false, true},
		"not allowed":     {403, "<Error><Code>AccessDenied</Code></Error>", false, true},
		"not implemented": {501, "<Error><Code>NotImplemented</Code></Error>", false, true},
		"ignored":         {200, "<ListBucketResult/>", false, true},
		"empty":           {200, "", false, true},
	} {
		withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
			s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
				if !r.URL.Query().Has("versioning") {
					return w
				}
				w.WriteHeader(test.status)
				io.WriteString(w, test.answer)
				return nil
			}
			own, err := newBackupFolder(t, at, []state{{time: 1}}).files[0].check(t.Context())
			must(t, err)
			got, err := (&Series{Location: at, MaxAge: day}).Thin(t.Context(), own)
			must(t, err)
			known := got.Oldest != nil && !got.Unbounded
			warns := got.Versioned || len(got.Spared) > 0
			if known != test.known || warns != test.warns {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}

func TestABucketNameWithADotIsRefusedInAnUnknownAmazonRegion(t *testing.T) {
	for region, works := range map[string]bool{"eu-central-1": true, "xx-new-1": false} {
		withS3(t, "https://s3."+region+".amazonaws.com", func(t *testing.T, _ *fakeS3, _ Location) {
			if _, err := parseS3("my.bucket/", nil); works != (err == nil) {
				t.Errorf("%s: got %v", region, err)
			}
		})
	}
}

// refuse makes the bucket answer 403 with an error code to the requests that match.
func (s *fakeS3) refuse(code string, matches func(*http.Request) bool) {
	s.intercept = func(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
		if !matches(r) {
			return w
		}
		w.WriteHeader(http.StatusForbidden)
		io.WriteString(w, "<Error><Code>"+code+"</Code><Message>No.</Message></Error>")
		return nil
	}
}

func TestAnErrorHasTheCodeOfS3(t *testing.T) {
	withS3(t, "http://s3.example.org", func(t *testing.T, s *fakeS3, at Location) {
		s.refuse("RequestTimeTooSkewed", func(*http.Request) bool { return true })
		if err := roundTrip(t, at, nil); err == nil || !strings.Contains(err.Error(), "No. (RequestTimeTooSkewed)") {
			t.Errorf("got %v", err)
		}
	})
}
