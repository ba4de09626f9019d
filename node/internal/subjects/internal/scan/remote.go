package scan

import (
	"context"
	"encoding/json/v2"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/search"
	"cloakroom/securemem"
)

// searchRequest asks another node to search its replicas. It is sent as JSON. The reply is Parts, filled in.
type searchRequest struct {
	Field  cloakroom.FieldNumber `json:"field"`
	Words  bool                  `json:"words,omitzero"`
	Values [][]byte              `json:"values"` // encrypted like values of the field, under the zero record token
	Level  cloakroom.Consistency `json:"level,omitzero"`
	Limit  int                   `json:"limit"`
	Parts  []*searchPart         `json:"parts"` // one part for each shard, in ascending order

	// The asking node says how to match values, because the two nodes' schemas may differ.
	Canonical bool                    `json:"canonical,omitzero"`
	Joined    bool                    `json:"joined,omitzero"`
	More      []cloakroom.FieldNumber `json:"more,omitzero"` // more fields for words
	Order     *Order                  `json:"order,omitzero"`

	Visible *Visible `json:"visible,omitzero"`

	// Reserved asks each leader for the reservations of these tokens, before it searches.
	Reserved []cloakroom.RecordToken `json:"reserved,omitempty"`

	// Forwarded says that the leader of the shards asks, and that the Index of each part is its confirmed position.
	Forwarded bool `json:"forwarded,omitzero"`
}

// searchPart is the search of one shard. Before it is answered, Last says where to start.
type searchPart struct {
	Shard      cloakroom.ShardID `json:"shard"`
	Index      uint64            `json:"index,omitzero"` // log index of a write that the search must see
	Generation uint32            `json:"generation,omitzero"`
	search.Page
	Failed   bool  `json:"failed,omitzero"`
	Building bool  `json:"building,omitzero"` // the search failed because the index is still being built
	Rows     []Row `json:"rows,omitempty"`    // the answer to an Order; they may be of any shard
	// Applied answers a forwarded search: the replica is of that Generation, and has applied the Index.
	// Only a leader of 0.12.0 reads it, and ignores the answer of a read replica without it.
	Applied bool `json:"applied,omitzero"`
	// Checked answers Reserved: the leader has read the Reservations.
	Checked      bool                  `json:"checked,omitzero"`
	Reservations []command.Reservation `json:"reservations,omitempty"`

	silent   string           // the last node that has not answered
	position *cloakroom.Index // set if this node has confirmed that it leads the shard
}

// encryptValues encrypts the values of the query into the request, unless that is already done.
func (c *Scan) encryptValues() (err error) {
	if c.request.Values != nil || c.request.Order != nil && c.request.Order.Everybody {
		return nil
	}
	c.request.Values, err = c.s.encrypt(c.request.Field, c.values)
	return err
}

// encrypt returns values of a field as a searchRequest carries them.
func (s *Searcher) encrypt(field cloakroom.FieldNumber, values [][]byte) (encrypted [][]byte, err error) {
	encrypted = make([][]byte, len(values))
	securemem.Do(func() {
		for i := 0; i < len(encrypted) && err == nil; i++ {
			encrypted[i], err = s.Records.Seal(nil, cloakroom.RecordToken{}, field, 0, 0, false, values[i])
		}
	})
	if err != nil {
		return nil, err
	}
	return encrypted, nil
}

// quickTimeout limits the first try of a search for whole values under the lease. As for a read, a silent node then
// leaves time to ask another replica.
const quickTimeout = 400 * time.Millisecond

// timeout returns how long another node may take for a try.
func (r *searchRequest) timeout(try int) time.Duration {
	anyReplicaIsQuick := r.Level == cloakroom.Lease && !r.Words
	switch {
	case r.Order != nil:
		return sortTimeout
	case try == 0 && anyReplicaIsQuick:
		return quickTimeout
	}
	return 3 * findTimeout
}

// askNode sends parts to another node and stores the results in them. After a failure they only name that node.
func (s *Searcher) askNode(ctx context.Context, node string, request searchRequest, parts []*searchPart, try int) {
	ctx, cancel := context.WithTimeout(ctx, request.timeout(try))
	defer cancel()
	request.Parts = nil
	for _, p := range parts {
		question := *p
		question.Rows = nil
		request.Parts = append(request.Parts, &question)
	}
	body, err := json.Marshal(&request)
	if err == nil {
		body, err = s.Cluster.AskSearch(ctx, node, body)
	}
	var answered []searchPart
	if err != nil || json.Unmarshal(body, &answered) != nil || len(answered) != len(parts) {
		for _, p := range parts {
			p.silent = node
		}
		return
	}
	for i, p := range parts {
		p.Page = answered[i].Page
		p.Failed = answered[i].Failed
		p.Building = answered[i].Building
		p.Checked = answered[i].Checked
		p.Reservations = answered[i].Reservations
		p.Rows = append(p.Rows, answered[i].Rows...)
	}
}

// ServeSearch answers the search of another node.
func (s *Searcher) ServeSearch(ctx context.Context, body []byte) ([]byte, error) {
	if !s.serving.TryRLock() {
		return nil, cloakroom.ErrUnavailable // the service is closed
	}
	defer s.serving.RUnlock()
	request, err := decodeSearchRequest(body)
	if err != nil {
		return nil, err
	}
	if err := s.answer(ctx, &request); err != nil {
		return nil, err
	}
	s.forward(ctx, request, unindexedLeads(request.Parts))
	return json.Marshal(request.Parts)
}

// answer fills in the parts of another node's request for which this node's replicas are new enough.
func (s *Searcher) answer(ctx context.Context, request *searchRequest) error {
	var fields []search.Field
	for _, number := range append([]cloakroom.FieldNumber{request.Field}, request.More...) {
		f := s.Access.Rules().ByNumber[number]
		if f == nil {
			return cloakroom.ErrStaleSchema
		}
		fields = append(fields, f.SearchField(request.Words))
	}
	fields[0].Canonical = request.Canonical
	ctx = securemem.WithAccount(ctx)
	query, err := s.index.NewQuery(ctx, s.Memory.Pool().Get, fields[0], len(request.Values), fields[1:]...)
	if err != nil {
		return err
	}
	defer query.Close()
	securemem.Do(func() { err = request.open(query) })
	if err != nil {
		return err
	}
	if request.Forwarded {
		return s.answerForwarded(ctx, request, query)
	}
	var local []*searchPart
	for i, current := range s.checkLocal(ctx, request, request.Parts) {
		if current {
			local = append(local, request.Parts[i])
		}
	}
	return s.searchLocal(ctx, request, query, local)
}

func decodeSearchRequest(body []byte) (r searchRequest, err error) {
	unknown := func(n cloakroom.FieldNumber) bool { return int(n) >= len(access.Rules{}.ByNumber) }
	if json.Unmarshal(body, &r) != nil || unknown(r.Field) || r.Limit < 1 || r.Limit > MaxRound ||
		len(r.Reserved) > MaxRound || len(r.Parts) > cloakroom.MaxShards || slices.Contains(r.Parts, nil) ||
		len(r.More) >= search.MaxFields || len(r.More) > 0 && !r.Words || slices.ContainsFunc(r.More, unknown) ||
		r.Order != nil && (len(r.Order.By) == 0 || len(r.Order.By) > search.MaxFields || slices.ContainsFunc(r.Order.By, unknown)) {
		return r, cloakroom.ErrMalformed
	}
	return r, nil
}

// open decrypts the values of the request into query.
func (r *searchRequest) open(query *search.Query) error {
	for _, encrypted := range r.Values {
		switch value, err := query.Open(&cloakroom.RecordToken{}, encrypted); {
		case err != nil:
			return err
		case !r.Words:
			query.AddValue(value)
		case len(value) > api.MaxQueryBytes:
			return cloakroom.ErrMalformed
		default:
			query.SetWords(value, r.Joined)
		}
	}
	return nil
}
