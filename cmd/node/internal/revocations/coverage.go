package revocations

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"math/big"
	"slices"
)

// The object identifiers of the CRL extensions that this package examines. See RFC 5280, sections 5.2 and 5.3.3.
const (
	oidCRLNumber                = "2.5.29.20"
	oidDeltaCRLIndicator        = "2.5.29.27"
	oidIssuingDistributionPoint = "2.5.29.28"
	oidCertificateIssuer        = "2.5.29.29"
	oidAuthorityKeyID           = "2.5.29.35"

	// tagIndirectCRL is the ASN.1 tag of the field indirectCRL in an issuing distribution point.
	tagIndirectCRL = 4
)

// Coverage describes which of a CA's revocations a revocation list (CRL) contains. The zero value describes a full
// list, which contains all revocations of the CA that has signed it.
type Coverage struct {
	// Scope is empty unless the list is restricted, for example to CA certificates or to one distribution point. Lists
	// with equal scopes cover the same certificates.
	Scope string `json:"scope,omitempty"`
	// Delta is set if the list contains only the changes since the list with the number Base. Base is nil if it cannot
	// be parsed.
	Delta bool     `json:"delta,omitempty"`
	Base  *big.Int `json:"base,omitempty"`
	// Indirect is set if the list may revoke certificates that its signer has not issued.
	Indirect bool `json:"indirect,omitempty"`
}

// CoverageOf derives from a revocation list's extensions which part of its CA's revocations the list covers. It never
// fails, because etcd accepts lists with any extension. An unknown critical extension could restrict the list in any
// way, so it becomes part of the Scope.
func CoverageOf(list *x509.RevocationList) (c Coverage) {
	for _, e := range list.Extensions {
		switch id := e.Id.String(); id {
		case oidCRLNumber, oidAuthorityKeyID:
		case oidDeltaCRLIndicator:
			c.Delta = true
			_, _ = asn1.Unmarshal(e.Value, &c.Base)
		case oidIssuingDistributionPoint:
			c.Scope += hex.EncodeToString(e.Value)
			c.Indirect = declaresIndirect(e.Value)
		default:
			if e.Critical {
				c.Scope += id
			}
		}
	}
	c.Indirect = c.Indirect || slices.ContainsFunc(list.RevokedCertificateEntries, namesItsIssuer)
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

// includes compares which part of a CA's revocations two lists cover: c belongs to the newer list, and earlier to the
// older. It reports whether the newer list must repeat every revocation of the older list that is still valid. Only
// then does an entry that is missing from the newer list mean that the CA has canceled the revocation.
func (c Coverage) includes(earlier Coverage) bool {
	switch {
	case c.Scope != earlier.Scope:
		return c.Scope == "" && !c.Delta && !earlier.Indirect
	case c.Delta:
		return c.Base != nil && earlier.Base != nil && c.Base.Cmp(earlier.Base) <= 0
	}
	return true
}

func (c Coverage) equals(other Coverage) bool {
	sameBase := c.Base == other.Base || c.Base != nil && other.Base != nil && c.Base.Cmp(other.Base) == 0
	return c.Scope == other.Scope && c.Delta == other.Delta && sameBase && c.Indirect == other.Indirect
}
