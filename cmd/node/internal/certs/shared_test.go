package certs

import (
	"crypto/x509"
	"math/big"
	"slices"
	"testing"
	"time"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

// sharedBy returns the records that a member with this bundle and this CRL file adds to an empty cluster.
func sharedBy(t *testing.T, own *identity, bundle, file []byte) (*proto.Revocations, *OwnLists) {
	t.Helper()
	cfg := configFor(t, issue(t, own), own)
	write(t, cfg.TrustedCAFile, bundle)
	write(t, cfg.CRLFile, file)
	m := load(t, cfg)
	m.Share(func() *proto.Revocations { return nil }, new(revocations.Decoder))
	records := map[string]proto.RevocationRecord{}
	for _, change := range revocations.Plan(nil, m.OwnLists().Lists) {
		records[proto.RevocationID(change.Add)] = proto.RevocationRecord{Text: change.Add}
	}
	return &proto.Revocations{Records: records}, m.OwnLists()
}

func TestShare_RefusesWhomAnotherMembersListRevokes(t *testing.T) {
	first, second, namesake := issue(t, nil, asCA("first")), issue(t, nil, asCA("second")), issue(t, nil, asCA("first"))
	intermediate := issue(t, first, asCA("intermediate"), numbered(3))
	below := issue(t, intermediate, numbered(4))
	chained := &identity{below.cert, below.key, slices.Concat(below.certPEM, intermediate.certPEM), below.keyPEM}
	two, random, othersRandom := issue(t, first, numbered(2)), issue(t, first), issue(t, second)
	all := slices.Concat(first.certPEM, second.certPEM, namesake.certPEM)
	withIssuer := slices.Concat(all, intermediate.certPEM)
	for name, c := range map[string]struct {
		file    []byte
		trusted []byte
		caller  *identity
		want    rule
	}{
		"its own":                     {revoke(t, first, two), all, two, ruleCRL},
		"another certificate":         {revoke(t, first, two), all, random, ""},
		"another CA's number":         {revoke(t, first, two), all, issue(t, second, numbered(2)), ""},
		"a new CA with the same name": {revoke(t, first, two), all, issue(t, namesake, numbered(2)), ""},
		"a random number in any list": {revoke(t, second, random), all, random, ruleCRL},
		"the root lists a leaf":       {revoke(t, first, below), all, chained, ruleCRL},
		"the root lists the issuer":   {revoke(t, first, intermediate), all, chained, ruleCRL},
		"the issuer is in the bundle": {revoke(t, first, intermediate), withIssuer, below, ruleCRL},
		"a trusted issuer's number":   {revoke(t, first, issue(t, first, numbered(4))), withIssuer, below, ""},
		"only others have the issuer": {revoke(t, intermediate, below), all, chained, ruleCRL},
		"an indirect list":            {signList(t, second, 1, revoking(two), distributionPoint(4)), all, two, ruleCRL},
		"the signer has left":         {revoke(t, first, othersRandom), second.certPEM, othersRandom, ""},
		"an unknown signer":           {revoke(t, issue(t, nil), random), all, random, ""},
	} {
		t.Run(name, func(t *testing.T) {
			records, _ := sharedBy(t, first, withIssuer, c.file)
			cfg := configFor(t, issue(t, first), first)
			cfg.CRLFile = ""
			write(t, cfg.TrustedCAFile, c.trusted)
			m := load(t, cfg)
			m.Share(func() *proto.Revocations { return records }, new(revocations.Decoder))
			m.wantAccept(t, ClientPort, load(t, configFor(t, c.caller, first)), c.want)
		})
	}
}

func TestShare_ClosesOpenConnectionsAndNamesWhatTheFileLacks(t *testing.T) {
	ca := issue(t, nil)
	leaked, cfg := issue(t, ca), configFor(t, issue(t, ca), ca)
	m, decoder := load(t, cfg), new(revocations.Decoder)
	var records *proto.Revocations
	m.Share(func() *proto.Revocations { return records }, decoder)
	_, fromThief := link(t, load(t, configFor(t, leaked, ca)), m)
	_, fromFriend := link(t, load(t, configFor(t, issue(t, ca), ca)), m)
	m.Poll(time.Now())

	records, _ = sharedBy(t, ca, ca.certPEM, revoke(t, ca, leaked))
	if m.CloseRevoked(); isOpen(fromThief) || !isOpen(fromFriend) {
		t.Error("the wrong connections are open")
	}
	_, got := m.NotInOwnFile(decoder.Decode(records))
	if !slices.Equal(got, []string{leaked.cert.SerialNumber.Text(16)}) {
		t.Errorf("the file lacks %q", got)
	}
	write(t, cfg.CRLFile, revoke(t, ca, leaked))
	m.Poll(time.Now())
	if count, got := m.NotInOwnFile(decoder.Decode(records)); count > 0 {
		t.Errorf("the newest file lacks %q", got)
	}
}

// Two copies of a directory from init count their lists separately.
func TestShare_AListFromInitTakesNothingBack(t *testing.T) {
	ca := issue(t, nil, asCA(pemfile.InitClientCA+"1f"))
	records, _ := sharedBy(t, ca, ca.certPEM, revokeAs(t, 2, ca, issue(t, ca)))
	_, later := sharedBy(t, ca, ca.certPEM, revokeAs(t, 3, ca))
	if changes := revocations.Plan(new(revocations.Decoder).Decode(records), later.Lists); len(changes) > 0 {
		t.Errorf("the later list makes the changes %v", changes)
	}
}

func TestOwnLists_CountsWhatCannotBeShared(t *testing.T) {
	ca := issue(t, nil)
	tooLong := func(l *x509.RevocationList) {
		for serial := range int64(revocations.ListMax + 1) {
			l.RevokedCertificateEntries = append(l.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: ca.cert.NotBefore})
		}
	}
	file := slices.Concat(signList(t, ca, 1, tooLong), revoke(t, issue(t, nil), issue(t, ca)), revoke(t, ca, issue(t, ca)))
	if _, own := sharedBy(t, ca, ca.certPEM, file); len(own.Lists) != 1 || own.Unsigned != 1 ||
		own.TooLong != revocations.ListMax+1 {
		t.Errorf("%d lists are shared; %d revocations are unsigned, and %d too many", len(own.Lists), own.Unsigned,
			own.TooLong)
	}
}
