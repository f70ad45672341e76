package certs

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"
	"testing"
	"time"
)

type listEdit = func(*x509.RevocationList)

func critical(lastOfID int, value ...byte) listEdit {
	return func(l *x509.RevocationList) {
		id := asn1.ObjectIdentifier{2, 5, 29, lastOfID}
		l.ExtraExtensions = append(l.ExtraExtensions, pkix.Extension{Id: id, Critical: true, Value: value})
	}
}

func deltaSince(base byte) listEdit { return critical(27, 0x02, 1, base) }

// distributionPoint sets one boolean field of an issuing distribution point.
func distributionPoint(tag byte) listEdit { return critical(28, 0x30, 3, 0x80|tag, 1, 0xff) }

func revoking(id *identity) listEdit {
	return func(l *x509.RevocationList) {
		l.RevokedCertificateEntries = append(l.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: id.cert.SerialNumber, RevocationTime: time.Now()})
	}
}

func signList(t *testing.T, ca *identity, number int64, edits ...listEdit) []byte {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: ca.cert.NotBefore, NextUpdate: ca.cert.NotAfter}
	for _, apply := range edits {
		apply(list)
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.cert, ca.key)
	must(t, err)
	return der
}

func TestCRL_APartialListTakesNoRevocationBack(t *testing.T) {
	ca := issue(t, nil)
	app := issue(t, ca)
	list := func(number int64, edits ...listEdit) []byte { return signList(t, ca, number, edits...) }
	shifted := func(by time.Duration) listEdit {
		return func(l *x509.RevocationList) { l.ThisUpdate = l.ThisUpdate.Add(by) }
	}
	onlyUsers, onlyCAs := distributionPoint(1), distributionPoint(2)
	full, users, delta := list(5, revoking(app)), list(5, revoking(app), onlyUsers), list(6, revoking(app), deltaSince(5))
	for name, c := range map[string]struct {
		first, next []byte
		want        rule
		failing     float64
	}{
		"a delta":                       {full, list(6, deltaSince(5)), ruleCRL, 1},
		"a malformed delta":             {full, list(6, critical(27, 0)), ruleCRL, 1},
		"another scope":                 {full, list(6, onlyCAs), ruleCRL, 1},
		"an unknown critical extension": {full, list(6, critical(99, 0)), ruleCRL, 1},
		"one scope after another":       {users, list(6, onlyCAs), ruleCRL, 1},
		"a delta with a later base":     {delta, list(8, deltaSince(7)), ruleCRL, 1},
		"an older full list":            {users, list(9, shifted(-time.Hour)), ruleCRL, 1},
		"a delta beside its base":       {full, slices.Concat(full, list(6, deltaSince(5))), ruleCRL, 0},
		"the same scope":                {users, list(6, onlyUsers), "", 0},
		"a delta with the same base":    {delta, list(7, deltaSince(5)), "", 0},
		"a full list after a delta":     {delta, list(7), "", 0},
		"a full list after a scope":     {users, list(1, shifted(time.Hour)), "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Side: Client, Flags: configFor(t, issue(t, ca), ca).Flags}
			write(t, cfg.CRLFile, c.first)
			m := load(t, cfg)
			write(t, cfg.CRLFile, c.next)
			m.wantAccept(t, ClientPort, load(t, configFor(t, app, ca)), c.want)
			if got := m.failingCRL(t); got != c.failing {
				t.Errorf("troupe_tls_reload_failing is %v", got)
			}
		})
	}
}

func TestCRL_AStartWarnsOfADeltaWithoutItsBase(t *testing.T) {
	ca := issue(t, nil)
	cfg, delta := configFor(t, issue(t, ca), ca), signList(t, ca, 6, deltaSince(5))
	write(t, cfg.CRLFile, delta)
	load(t, cfg).wantLog(t, 1, "without its full list")
	write(t, cfg.CRLFile, slices.Concat(delta, signList(t, ca, 5)))
	load(t, cfg).wantLog(t, 0, "without its full list")
}

func TestCRL_AnIndirectListMatchesBySerialNumber(t *testing.T) {
	ca, signer := issue(t, nil), issue(t, nil, asCA("signer"))
	app := issue(t, ca, numbered(2))
	namingTheIssuer := func(l *x509.RevocationList) {
		l.RevokedCertificateEntries[0].ExtraExtensions = []pkix.Extension{
			{Id: asn1.ObjectIdentifier{2, 5, 29, 29}, Critical: true, Value: []byte{0x30, 0}},
		}
	}
	const tagIndirectCRL = 4
	for name, c := range map[string]struct {
		edit listEdit
		want rule
	}{
		"declared by the list": {distributionPoint(tagIndirectCRL), ruleCRL},
		"declared by an entry": {namingTheIssuer, ruleCRL},
		"a direct list":        {distributionPoint(1), ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := configFor(t, issue(t, ca), ca)
			write(t, cfg.CRLFile, signList(t, signer, 1, revoking(app), c.edit))
			m := load(t, cfg)
			m.wantAccept(t, ClientPort, load(t, configFor(t, app, ca)), c.want)
			m.wantAccept(t, ClientPort, load(t, configFor(t, issue(t, ca, numbered(3)), ca)), "")
		})
	}
}
