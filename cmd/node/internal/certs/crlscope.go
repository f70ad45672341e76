package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"
)

// The extensions of RFC 5280, sections 5.2 and 5.3.3, that matter here.
const (
	oidCRLNumber                = "2.5.29.20"
	oidDeltaCRLIndicator        = "2.5.29.27"
	oidIssuingDistributionPoint = "2.5.29.28"
	oidCertificateIssuer        = "2.5.29.29"
	oidAuthorityKeyID           = "2.5.29.35"

	// tagIndirectCRL is the field indirectCRL of an issuing distribution point.
	tagIndirectCRL = 4
)

// coverage describes which revocations a list contains. The zero value is a full list: all those of its signer.
type coverage struct {
	// scope is empty unless the list is restricted, for example to CA certificates or to one distribution point. Lists
	// with equal scopes cover the same certificates.
	scope string
	// delta is set if the list contains only the changes since the list with the number base. base is nil if it cannot
	// be parsed.
	delta bool
	base  *big.Int
	// indirect is set if the list may revoke certificates that its signer has not issued.
	indirect bool
}

// coverageOf never fails, because etcd accepts any extension. An unknown critical extension may restrict the list in
// any way, so it counts as a scope.
func coverageOf(list *x509.RevocationList) (c coverage) {
	for _, e := range list.Extensions {
		switch id := e.Id.String(); id {
		case oidCRLNumber, oidAuthorityKeyID:
		case oidDeltaCRLIndicator:
			c.delta = true
			_, _ = asn1.Unmarshal(e.Value, &c.base)
		case oidIssuingDistributionPoint:
			c.scope += string(e.Value)
			c.indirect = declaresIndirect(e.Value)
		default:
			if e.Critical {
				c.scope += id
			}
		}
	}
	c.indirect = c.indirect || slices.ContainsFunc(list.RevokedCertificateEntries, namesItsIssuer)
	return c
}

func declaresIndirect(distributionPoint []byte) bool {
	var fields []asn1.RawValue
	_, err := asn1.Unmarshal(distributionPoint, &fields)
	return err == nil && slices.ContainsFunc(fields, func(f asn1.RawValue) bool {
		return f.Tag == tagIndirectCRL && len(f.Bytes) == 1 && f.Bytes[0] != 0
	})
}

func namesItsIssuer(entry x509.RevocationListEntry) bool {
	isIssuer := func(e pkix.Extension) bool { return e.Id.String() == oidCertificateIssuer }
	return slices.ContainsFunc(entry.Extensions, isIssuer)
}

// includes reports whether a later list with this coverage repeats every revocation of an earlier one that still
// applies. Only then does a missing entry mean that the CA has taken the revocation back.
func (c coverage) includes(earlier coverage) bool {
	switch {
	case c.scope != earlier.scope:
		return c.scope == "" && !c.delta && !earlier.indirect
	case c.delta:
		return c.base != nil && earlier.base != nil && c.base.Cmp(earlier.base) <= 0
	}
	return true
}

// hasDeltaWithoutBase reports whether a CRL file has a delta list, but no complete list of the same CA and scope.
func (m *material) hasDeltaWithoutBase() bool {
	return slices.ContainsFunc(m.lists, func(l *crl) bool {
		isBase := func(b *crl) bool { return !b.delta && b.sameSeries(l) && b.scope == l.scope }
		return l.delta && !slices.ContainsFunc(m.lists, isBase)
	})
}
