package api

import (
	"cloakroom/internal/httpspec"
	"cloakroom/securemem"
)

// maxWithheld bounds the names in the header Cloakroom-Withheld, in bytes. With the longest other headers of a read,
// that leaves space in the headroom for the longest padding.
const maxWithheld = 128

// setWithheld sets the header that names the withheld fields. Bit i of withheld stands for requested[i].
func (x *exchange) setWithheld(withheld uint64, requested [][]byte) {
	if withheld == 0 || x.server.browser != nil { // CORS headers fill the headroom of the browser listener
		return
	}
	list := x.withheldText[:0]
	for i, name := range requested {
		if withheld>>i&1 == 0 {
			continue
		}
		if len(list)+len(name) > maxWithheld {
			list = append(list, "*,"...)
			break
		}
		list = append(append(list, name...), ',')
	}
	x.withheld[0] = securemem.ViewBytes(list[:len(list)-1])
	x.header()[httpspec.WithheldHeader] = x.withheld[:]
}
