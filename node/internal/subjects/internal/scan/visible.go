package scan

import (
	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/flags"
)

// Visible says which people the caller of a search may see.
type Visible struct {
	Domain  cloakroom.Domain `json:"domain,omitzero"`
	Schema  uint32           `json:"schema"` // the epoch of the schema that says when values expire
	Purpose []byte           `json:"-"`      // the asking node checks flags itself
}

// LeaveOutHidden makes a scan for one value leave out the people whom its caller may not see, so that they cause
// no further call. The caller must still read and check each hit.
func (c *Scan) LeaveOutHidden(v Visible) { c.request.Visible = &v }

// restricted reports whether the scan leaves out a subject because of its flags.
func (c *Scan) restricted(subject cloakroom.RecordToken) bool {
	if c.request.Visible == nil {
		return false
	}
	id, err := c.s.Records.IDOf(cloakroom.SubjectField, subject)
	if err != nil {
		return false // the read of the hit reports the error
	}
	list := c.s.Cluster.Directory().Flags.Of(c.s.Records.Slot(id), subject)
	return flags.Restricts(list, c.request.Visible.Purpose)
}

// visibleHits removes the hits of a local shard whose value has expired, or who have no pseudonym in the domain of
// the request.
func (s *Searcher) visibleHits(request *searchRequest, shard cloakroom.ShardID,
	hits []cloakroom.RecordToken) ([]cloakroom.RecordToken, error) {
	if request.Visible == nil || len(hits) == 0 {
		return hits, nil
	}
	replica, there := s.Cluster.LocalReplica(shard)
	if !there {
		return nil, cloakroom.ErrUnavailable
	}
	var records command.Records
	visible := hits[:0]
	for i, subject := range hits {
		expired, err := s.expired(request, shard, replica, subject, &records)
		if err != nil {
			return nil, err
		}
		inDomain, err := s.inDomain(replica, hits[i:i+1], request.Visible.Domain, &records)
		if err != nil {
			return nil, err
		}
		if inDomain && !expired {
			visible = append(visible, subject)
		}
	}
	return visible, nil
}

// expired reports whether a subject's value is known to have expired. It reads into records.
func (s *Searcher) expired(request *searchRequest, shard cloakroom.ShardID, replica search.Replica,
	subject cloakroom.RecordToken, records *command.Records) (bool, error) {
	rules := s.Access.Rules()
	if rules.View.Schema.Epoch != request.Visible.Schema {
		return false, nil // the asking node may know another retention
	}
	id, err := s.Records.IDOf(cloakroom.SubjectField, subject)
	if err != nil {
		return false, err
	}
	token, err := s.Records.Token(request.Field, id)
	if err != nil {
		return false, err
	}
	records.Reset()
	if err := replica.Read([]cloakroom.RecordToken{token}, records); err != nil {
		return false, err
	}
	_, live := rules.ByNumber[request.Field].LiveHeader(records.At(0), s.Cluster.ReadTime(shard))
	return !live, nil
}

// inDomain reports whether one subject has a pseudonym in a domain. It reads into records.
func (s *Searcher) inDomain(replica search.Replica, subject []cloakroom.RecordToken, domain cloakroom.Domain,
	records *command.Records) (bool, error) {
	if len(s.Cluster.Directory().Domains) <= 1 {
		return true, nil
	}
	// The first read gets the subject, and the second its secondary pseudonyms.
	for tokens := subject; len(tokens) > 0; {
		records.Reset()
		if err := replica.Read(tokens, records); err != nil {
			return false, err
		}
		count := len(tokens)
		tokens = nil
		for i := range count {
			record, err := command.DecodeSubject(records.At(i))
			if err == nil && record.Domain == domain {
				return true, nil
			} else if err == nil && !record.Secondary && !record.Erased {
				tokens = append(tokens, record.Links.Secondaries()...)
			}
		}
	}
	return false, nil
}
