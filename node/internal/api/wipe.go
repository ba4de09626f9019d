package api

import "cloakroom/securemem"

// wipePseudonyms clears the ids of the request and its answer from ordinary memory.
func (x *exchange) wipePseudonyms() {
	if x.id != "" {
		clear(securemem.OwnString(x.r.RequestURI)) // URL.Path and x.id are parts of it
	}
	clear(securemem.OwnString(x.location[0]))
	clear(x.decoder.ids)
	x.decoder.ids = x.decoder.ids[:0]
	x.decoder.partial.reset()
}

// appendWiping is append, but wipes the old array when the list outgrows it.
func appendWiping[T any](list []T, item T) []T {
	longer := append(list, item)
	if len(list) == cap(list) {
		clear(list)
	}
	return longer
}
