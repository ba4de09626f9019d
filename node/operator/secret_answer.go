package operator

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"

	"cloakroom/internal/sysapi"
	"cloakroom/internal/tlsrecord"
	"cloakroom/securemem"
)

// sendToken answers with a bearer token that the node has generated, and wipes it. The token
// bypasses the pooled buffers of encoding/json and net/http.
func (x *exchange) sendToken(asked sysapi.Asked) error {
	token := securemem.OwnString(asked.Token)
	defer clear(token)
	asked.Token = string(bytes.Repeat([]byte{'*'}, len(token)))
	body, err := json.Marshal(asked)
	if err != nil {
		return err
	}
	body = append(body, bytes.Repeat([]byte{' '}, tlsrecord.More(len(body)+len("\n"), 1))...)
	body = append(body, '\n')
	defer clear(body)
	at := bytes.Index(body, []byte(asked.Token))
	securemem.Do(func() { copy(body[at:], token) }) // base64url needs no escapes
	x.sendHeader(http.StatusOK, "application/json", len(body))
	x.w.(http.Flusher).Flush()
	x.conn.secret = body
	x.w.(io.ReaderFrom).ReadFrom(http.NoBody) // an error means that the caller has hung up
	return nil
}
