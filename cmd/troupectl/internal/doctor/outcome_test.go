package doctor

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"

	"troupe/cmd/internal/pemfile"
	"troupe/proto/backuphealth"
)

func emptyList(t *testing.T) []byte {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issuer := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der, err := x509.CreateRevocationList(nil, &x509.RevocationList{Number: big.NewInt(1)}, issuer, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}

func TestCheckOutcome_FailsOnlyForWhatAMemberReports(t *testing.T) {
	const (
		backingUp = "troupe_archive_flush_interval_seconds 1\n"
		written   = backingUp + "troupe_archive_restorable 1\n"
		notOwner  = backingUp + "troupe_archive_failing 1\ntroupe_archive_failure_cause{cause=\"owner\"} 1\n"
		list      = `troupe_protection_info{flag="client-crl-file",value="`
	)
	for _, c := range []struct {
		metrics, reason, failure string
		pending, paused          bool
	}{
		{metrics: ""}, // an older release
		{metrics: written + list + pemfile.EmptyFingerprint + "\"} 1\n"},
		{metrics: list + "1 with hash 0\"} 1\n", failure: "m1: its client-crl-file is not in force"},
		{metrics: "etcd_debugging_server_alarms{server_id=\"a\",alarm_type=\"NOSPACE\"} 1\n", failure: "alarm disarm"},
		{metrics: "etcd_debugging_server_alarms{server_id=\"a\",alarm_type=\"CORRUPT\"} 1\n", failure: "CORRUPT"},
		{metrics: "troupe_setting_overridden{flag=\"backup-encrypt-to\"} 1\n", failure: "earlier keys stay in force"},
		{metrics: "troupe_protection_info{flag=\"backup-url\",value=\"off\"} 1\n", failure: "without the backup-url"},
		{metrics: written + "troupe_archive_failing 1\n", reason: "permission denied", failure: "permission denied"},
		{metrics: written + "troupe_archive_age_seconds 999\n", failure: "stale"},
		{metrics: "troupe_tls_reload_failing{flag=\"cert-file\"} 1\n", failure: "cannot reload --cert-file"},
		{metrics: backingUp, pending: true},
		{metrics: notOwner, reason: backuphealth.PauseReason, paused: true},
		{metrics: notOwner, reason: "this one is not backed up", failure: "backup transfer"},
	} {
		o := CheckOutcome([]Reading{{Name: "m1", Metrics: []byte(c.metrics), BacksUp: true,
			BackupStatus: []byte(`{"reason": "` + c.reason + `"}`), Lists: map[string][]byte{"client-crl-file": emptyList(t)}}})
		got := strings.Join(o.Failures, "\n")
		if (got == "") != (c.failure == "") || !strings.Contains(got, c.failure) || o.BackupPending != c.pending ||
			o.BackupPaused != c.paused {
			t.Errorf("%+v: got %+v", c, o)
		}
	}
}

func TestCheckOutcome_AllowsNewMembersWhileAnOldOneWaitsToInheritTheBackup(t *testing.T) {
	notOwner := []byte("troupe_archive_flush_interval_seconds 1\ntroupe_archive_failing 1\n" +
		"troupe_archive_failure_cause{cause=\"owner\"} 1\n")
	o := CheckOutcome([]Reading{
		{Name: "new", Metrics: notOwner, BackupStatus: []byte(`{"reason": "this one is not backed up"}`)},
		{Name: "kept", Metrics: notOwner, BackupStatus: []byte(`{"reason": "` + backuphealth.PauseReason + `"}`)},
	})
	if len(o.Failures) > 0 || !o.BackupPaused {
		t.Errorf("got %+v", o)
	}
}
