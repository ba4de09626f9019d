package api

import (
	"net/http"
	"strings"
	"testing"

	"cloakroom/internal/httpspec"
)

func TestEveryAnswerRepeatsTheRequestID(t *testing.T) {
	id := strings.Repeat("i", 64)
	header := httpspec.RequestIDHeader + ": " + id
	f := startTLS(t, &fakeService{receipt: []byte(fakeReceipt), values: map[string]string{"name": "Ada"}})
	check := func(c goodCall) {
		t.Helper()
		a := f.do(c.method, c.path, c.body, append(c.headers, header)...)
		if got := a.header.Get(httpspec.RequestIDHeader); a.status != c.status || got != id {
			t.Errorf("%s %s: status %d with id %q, want %d with the request's", c.method, c.path, a.status, got, c.status)
		}
	}
	for _, c := range goodCalls() {
		check(c)
	}
	check(goodCall{"GET", sub, "", []string{"Authorization: Bearer wrong"}, 401})
	check(goodCall{"POST", "/v1/resolve", "{", nil, 400})
	check(goodCall{"GET", "/nowhere", "", nil, 404})
	f.server.maxRequests.Store(0)
	check(goodCall{"GET", sub, "", nil, 503})
}

func TestARequestIDIsNotRepeatedToTheNextCaller(t *testing.T) {
	both := startServerPair(t)
	requests := []string{request("GET", sub, "", httpspec.RequestIDHeader+": first"), request("GET", sub, "", "X-Request-Id: proxy")}
	both.compare(t, requests...)
	if got := both[0].exchange(requests...); strings.Count(got, "Request-Id") != 1 || strings.Count(got, "200 OK") != 2 {
		t.Errorf("want two answers and one id, got\n%s", got)
	}
}

func TestAMalformedRequestIDIsRefusedAndNotRepeated(t *testing.T) {
	f := startServer(t, new(fakeService))
	for _, id := range []string{" ", "a b", "a\tb", "é", "a\r\n Injected: 1", strings.Repeat("i", 65), "a\r\n" + httpspec.RequestIDHeader + ": a"} {
		a := f.do("GET", sub, "", httpspec.RequestIDHeader+": "+id)
		if a.status != http.StatusBadRequest || !strings.Contains(a.body, httpspec.RequestIDHeader) || a.header[httpspec.RequestIDHeader] != nil {
			t.Errorf("%q: got %+v", id, a)
		}
	}
}
