package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom"
)

const fakeFlags = `{"restrictions":{},"objections":{},"hold":false}`

func (f *fakeService) Flags(_ context.Context, req *Request, _ cloakroom.Pseudonym) ([]byte, error) {
	return []byte(fakeFlags), f.called(req)
}

func (f *fakeService) SetFlags(_ context.Context, req *Request, _ cloakroom.Pseudonym, _ []FlagChange) ([]byte, error) {
	return []byte(fakeFlags), f.called(req)
}

func (f *fakeService) Report(_ context.Context, req *Request, id cloakroom.Pseudonym, reply *SubjectReply) error {
	reply.Begin(id, cloakroom.Version{})
	reply.EndWith([]byte(`{"made":"2026-01-02T03:04:05Z","state":"stored","form":"plain","about":{},"withheld":[],"seen_by":[],"gaps":[],"flags":` + fakeFlags + `}`))
	return f.called(req)
}

func (f *fakeService) EraseFields(_ context.Context, req *WriteRequest, _ cloakroom.Pseudonym, _ [][]byte) ([]byte, error) {
	return []byte(strings.Replace(fakeReceipt, `"statement":"`, `"fields":["name"],"statement":"fields `, 1)), f.calledToWrite(req)
}

func (f *fakeService) PendingErasures(_ context.Context, req *Request, _ int) ([]byte, error) {
	return []byte(`{"erasures":[]}`), f.called(req)
}

func (f *fakeService) Duplicates(_ context.Context, req *Request, _ bool) ([]byte, error) {
	return []byte(`{"duplicates":[],"more":false}`), f.called(req)
}

func (f *fakeService) BlockSource(_ context.Context, req *Request, _ *Source, _ bool) error {
	return f.called(req)
}

func (f *fakeService) Check(_ context.Context, req *Request, check *Check) ([]cloakroom.State, error) {
	return slices.Repeat([]cloakroom.State{cloakroom.StateAbsent}, len(check.People)), f.called(req)
}

func (f *fakeService) TieBatch(_ context.Context, req *Request, batch *Check) ([]bool, error) {
	return make([]bool, len(batch.People)), f.called(req)
}

func (f *fakeService) Claim(_ context.Context, req *Request, ids []cloakroom.Pseudonym) (Claimed, error) {
	return Claimed{IDs: ids}, f.called(req)
}

func TestMalformedSubjectCheckRequestsGet400(t *testing.T) {
	f := startServer(t, new(fakeService))
	for i, body := range []string{`{}`, `{"subjects":[{}]}`, `{"subjects":[{"subject":"s"}]}`, `{"subjects":[{"id":"17"}]}`,
		`{"issuer":"i","subjects":[{"subject":"s","fields":{}}]}`} {
		if a := f.do("POST", "/v1/subjects/check", body); a.status != 400 {
			t.Errorf("body %d: got %d, want 400", i, a.status)
		}
	}
}

func TestMalformedFlagChangesAndErasuresGet400(t *testing.T) {
	f := startServer(t, new(fakeService))
	many := `{"objections":{"p":true`
	for i := range maxFlagChanges {
		many += fmt.Sprintf(`,"p%d":true`, i)
	}
	for i, body := range []string{`{}`, `{"hold":1}`, `{"hold":true,"hold":false}`, `{"restrictions":["a"]}`,
		`{"objections":{"a":true,"a":false}}`, `{"held":true}`, `{"hold":true} x`, many + "}}"} {
		if a := f.do("PATCH", sub+"/flags", body); a.status != 400 {
			t.Errorf("body %d: got %d, want 400", i, a.status)
		}
	}
	for _, rest := range []string{"/fields", "/fields?fields=", "?fields=name", "?block_source=yes"} {
		if a := f.do("DELETE", sub+rest, ""); a.status != 400 {
			t.Errorf("DELETE %s: got %d, want 400", rest, a.status)
		}
	}
}

func (f *fakeService) ErasureStatus(_ context.Context, req *Request, id cloakroom.Pseudonym) ([]byte, error) {
	return []byte(`{"id":"` + id.String() + `","state":"none"}`), f.called(req)
}

func (f *fakeService) ScheduleErasure(ctx context.Context, req *WriteRequest, id cloakroom.Pseudonym, _ bool) ([]byte, error) {
	return f.ErasureStatus(ctx, req.Request, id)
}

func (f *fakeService) CancelErasure(ctx context.Context, req *Request, id cloakroom.Pseudonym) ([]byte, error) {
	return f.ErasureStatus(ctx, req, id)
}
