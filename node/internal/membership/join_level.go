package membership

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strconv"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// subjectWithLevel returns the subject of a certificate request, which states this program's level. Released members
// refuse a request to join that has a further field, but ignore that subject.
func subjectWithLevel() pkix.Name { return pkix.Name{SerialNumber: strconv.Itoa(directory.Level)} }

// statedLevel returns the level in the subject of a certificate request, or nil if there is none.
func statedLevel(csr *x509.Certificate) *uint32 {
	level, err := strconv.ParseUint(csr.Subject.SerialNumber, 10, 32)
	if err != nil {
		return nil
	}
	return new(uint32(level))
}

// checkLevel decides whether a program with the stated level, which may be nil, can run in this cluster.
// upToDate says that this node's view has the cluster's present level.
func (s *JoinServer) checkLevel(stated *uint32, upToDate bool) (wire.Verdict, string) {
	switch {
	case stated == nil || *stated < s.node.Cluster.Directory().Settings.Level:
		return wire.Unreadable, s.node.Cluster.TooOldText(stated) + " with the same join token"
	case !upToDate && *stated < directory.Level: // the cluster's level is never above that of a member
		return wire.NotNow, Unconfirmed + "the node may join, but most nodes must confirm the cluster's level: " +
			"see 'cloakroom health'"
	}
	return wire.Granted, ""
}
