package operator

import (
	"io"
	"net/http"
	"time"

	"cloakroom/internal/problem"
)

// upload reads a body of any length, for as long as the caller keeps sending. At its end it authorizes the caller again.
type upload struct{ x *exchange }

func (u upload) Read(p []byte) (int, error) {
	_ = http.NewResponseController(u.x.w).SetReadDeadline(time.Now().Add(stallTimeout)) // if this fails, so does the read
	n, err := u.x.r.Body.Read(p)
	if err == io.EOF {
		if err := u.x.authorize(u.x.route); err != nil {
			return n, err
		}
		return n, io.EOF
	}
	if err != nil {
		return n, problem.Malformed("the body is incomplete")
	}
	return n, nil
}
