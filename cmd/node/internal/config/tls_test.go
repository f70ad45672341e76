package config

import (
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"troupe/proto"
)

const plainURL, secureURL = "http://127.0.0.1:1", "https://127.0.0.1:1"

func TestTLS_Warnings(t *testing.T) {
	plain, secure := MustURLs(plainURL), MustURLs(secureURL)
	auto, checked := TLSConfig{AutoTLS: true}, TLSConfig{AutoTLS: true, ClientCertAuth: true}
	for name, c := range map[string]struct {
		cfg  Config
		want string
	}{
		"plain debug":   {Config{ClientTLS: auto, ListenDebugURLs: plain}, "not encrypted"},
		"plain metrics": {Config{ClientTLS: auto, ListenMetricsURLs: plain}, ""},
		"no TLS":        {Config{ListenDebugURLs: plain}, ""},
		"system CAs":    {Config{ClientTLS: checked, ListenClientURLs: secure}, "system CAs, unlike in etcd"},
		"peer checks":   {Config{PeerTLS: checked, ListenPeerURLs: secure}, "--peer-auto-tls turns off"},
		"open peers":    {Config{PeerTLS: checked, ListenPeerURLs: MustURLs("https://0.0.0.0:1")}, "peer URLs are open"},
		"CRL alone":     {Config{ClientTLS: TLSConfig{AutoTLS: true, CRLFile: "r"}, ListenClientURLs: secure}, "no caller"},
		"unused checks": {Config{PeerTLS: checked, ListenPeerURLs: plain}, "do not apply to the peer URL"},
		"client scheme": {Config{ListenClientURLs: plain, AdvertiseClientURLs: secure}, "other scheme"},
		"peer scheme":   {Config{PeerTLS: auto, ListenPeerURLs: secure, AdvertisePeerURLs: plain}, "other scheme"},
	} {
		c.cfg.MaxWALs, c.cfg.SelfSignedCertValidity = 1, 1
		got := strings.Join(c.cfg.dangers(), "\n")
		if err := c.cfg.validateTLS(); err != nil || !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: error %v, warnings %q, want %q", name, err, got, c.want)
		}
	}
}

func TestIdleSettings_OfDiscoveryAndOfTheFile(t *testing.T) {
	secure, skipping := []string{secureURL}, TLSConfig{TrustedCAFile: "ca", SkipClientSANVerification: true}
	for name, c := range map[string]struct {
		cfg  Config
		want string
	}{
		"a CA":           {Config{Discovery: DiscoveryConfig{Endpoints: secure, CAFile: "ca", User: "ann"}}, ""},
		"plain endpoint": {Config{Discovery: DiscoveryConfig{Endpoints: []string{plainURL}, CAFile: "ca"}}, "http://"},
		"unverified": {Config{Discovery: DiscoveryConfig{Endpoints: secure, CAFile: "ca", InsecureSkipVerify: true}},
			"--discovery-cacert"},
		"no metrics": {Config{ClientTLS: skipping}, "no metrics URL"},
		"metrics":    {Config{ClientTLS: skipping, ListenMetricsURLs: MustURLs(secureURL)}, ""},
		"overridden": {Config{PeerTLS: TLSConfig{AutoTLS: true, ClientCertAuth: true, ClientCertFile: "c"},
			ListenPeerURLs: MustURLs(secureURL)}, "--peer-client-cert-file"},
	} {
		if got := strings.Join(c.cfg.idleSettings(), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: warnings %q, want %q", name, got, c.want)
		}
	}
}

func TestTLS_StoredPeerURLWithTheOtherScheme(t *testing.T) {
	for listen, want := range map[string]bool{
		secureURL: true, plainURL: false, "https://127.0.0.1:2": false, "https://127.0.0.2:1," + plainURL: false,
	} {
		var log strings.Builder
		cfg := Config{ListenPeerURLs: MustURLs(listen)}
		WarnOfStoredPeerURLs(&cfg, zerolog.New(&log), proto.Member{PeerURLs: []string{plainURL}})
		if strings.Contains(log.String(), "member update") != want {
			t.Errorf("listening on %s logs %q", listen, &log)
		}
	}
}
